// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package store

import (
	"io/fs"
	"path/filepath"
	"time"
)

// slowestRead is how many bytes of a store are read in a second, at least, from a disk that
// does not hang. Raft reads a snapshot twice, and shows no progress the first time.
const slowestRead = 10 << 20

// ReadTime is how long an engine that starts may take to read the logs and snapshots of
// the store in dir. Whoever waits for a start adds it to their bound. It hangs with the disk.
func ReadTime(dir string) time.Duration {
	var size int64
	_ = filepath.Walk(filepath.Join(dir, "raft")+"/", func(_ string, info fs.FileInfo, _ error) error { // who reads tells what cannot be seen
		if info != nil {
			size += info.Size()
		}
		return nil
	})
	return time.Duration(size/slowestRead) * time.Second
}
