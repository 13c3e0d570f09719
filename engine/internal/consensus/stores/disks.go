// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Disks opens the files of a node's logs. Implementations are safe for concurrent use.
type Disks interface {
	// FS returns the file system of dir, which is on a store or a side disk.
	FS(dir string) vfs.FS
	// OpenLog opens the log in dir, as logstore.Open does.
	OpenLog(dir string, o logstore.Options) (s logstore.Store, warning string, err error)
}

// A Converter is a Disks that can move a log to another backend.
type Converter interface {
	// ConvertLog moves the log in dir, as logstore.Convert does.
	ConvertLog(ctx context.Context, dir string, o logstore.Options) (logstore.Conversion, error)
}

// OSDisks are the disks of the operating system.
type OSDisks struct{}

// FS implements Disks.
func (OSDisks) FS(string) vfs.FS { return vfs.OS{} }

// OpenLog implements Disks.
func (OSDisks) OpenLog(dir string, o logstore.Options) (logstore.Store, string, error) {
	return logstore.Open(dir, o)
}

// ConvertLog implements Converter.
func (OSDisks) ConvertLog(ctx context.Context, dir string, o logstore.Options) (logstore.Conversion, error) {
	return logstore.Convert(ctx, dir, o)
}

// sizer is implemented by Disks that report their own sizes.
type sizer interface {
	// Size returns the capacity and free space of dir's disk, in bytes.
	Size(dir string) (total, free int64, err error)
}

func statfs(dir string) (total, free int64, err error) {
	var fs unix.Statfs_t
	err = unix.Statfs(dir, &fs)
	return int64(fs.Blocks) * fs.Bsize, int64(fs.Bavail) * fs.Bsize, err
}
