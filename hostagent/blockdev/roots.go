// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"context"
	"io/fs"
	"os"
)

// Roots are the sources that Discover reads. Tests substitute captured trees.
type Roots struct {
	Sys  fs.FS // /sys
	Proc fs.FS // /proc
	Udev fs.FS // /run/udev
	Dev  fs.FS // /dev; only the links in disk/ are read

	// Probe reads the signatures on a device. If it is nil, devices are not probed.
	Probe func(ctx context.Context, path string) (Properties, error)
	// Identify returns the Identify Namespace data of a Compute Engine NVMe disk. It may be nil.
	Identify func(ctx context.Context, path string) ([]byte, error)
	// Usage returns the space usage of the file system at a mount point. It may be nil.
	Usage func(ctx context.Context, mountPoint string) (Usage, error)
}

// Host returns the roots of this machine. Callers that discover repeatedly should reuse the value, because it tracks
// blocked queries and does not send another query to the same device.
func Host() Roots {
	return Roots{
		Sys:      os.DirFS("/sys"),
		Proc:     os.DirFS("/proc"),
		Udev:     os.DirFS("/run/udev"),
		Dev:      os.DirFS("/dev"),
		Probe:    newQuerier(blkid).query,
		Identify: newQuerier(identify).query,
		Usage:    newQuerier(statfs).query,
	}
}
