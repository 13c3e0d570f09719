// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"sync"
	"time"
)

// settled is how old a file must be before its sum is cached. A newer one could be rewritten within the resolution of
// its modification time.
const settled = 2 * time.Second

// cached is the last sum. One plan or apply needs it several times, and a binary takes over 100 ms to hash.
var cached struct {
	sync.Mutex
	file os.FileInfo
	sum  string
}

// Sum returns the SHA-256 sum of the binary at path, or an empty string if it cannot be read.
func Sum(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }() // it was only read
	sum, err := SumOf(f)
	if err != nil {
		return ""
	}
	return sum
}

// SumOf returns the SHA-256 sum of an open binary. It does not change the file's offset.
func SumOf(f *os.File) (string, error) {
	fi, err := f.Stat()
	if err != nil {
		return "", err
	}
	cached.Lock()
	defer cached.Unlock()
	if was := cached.file; was != nil && os.SameFile(was, fi) && was.Size() == fi.Size() && was.ModTime().Equal(fi.ModTime()) {
		return cached.sum, nil
	}
	cacheable := time.Since(fi.ModTime()) > settled
	hash := sha256.New()
	if _, err := io.Copy(hash, io.NewSectionReader(f, 0, fi.Size())); err != nil {
		return "", err
	}
	sum := hex.EncodeToString(hash.Sum(nil))
	if cacheable {
		cached.file, cached.sum = fi, sum
	}
	return sum, nil
}
