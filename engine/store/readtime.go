// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package store

import (
	"io/fs"
	"path/filepath"
	"time"
)

// slowestRead is the assumed minimum read rate of a working disk, in bytes of the store per second. Raft reads a
// snapshot twice, and reports no progress the first time.
const slowestRead = 10 << 20

// ReadTime returns how long a starting engine may take to read the logs and snapshots of the store in dir. Callers that
// wait for a start add it to their timeout. It blocks while the disk hangs.
func ReadTime(dir string) time.Duration {
	var size int64
	_ = filepath.Walk(filepath.Join(dir, "raft")+"/", func(_ string, info fs.FileInfo, _ error) error { // the engine reports unreadable files
		if info != nil {
			size += info.Size()
		}
		return nil
	})
	return time.Duration(size/slowestRead) * time.Second
}
