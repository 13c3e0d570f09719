// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/blockdev"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Machine is the observed state, as plain values.
type Machine struct {
	Devices []blockdev.Device
	Mounts  mountinfo.Table
	// Content holds the contents of the devices that the spec may match, by kernel name.
	Content map[string]Content
	// Points are the mount points of the spec, by path.
	Points map[string]Point
}

// Content describes the contents of a device.
type Content struct {
	// Err is the reason why the device could not be probed. The other fields are valid only if it is empty.
	Err       string
	Signature Signature
	PartTable string
	FSSize    uint64 // of the file system, in bytes, if it is ext4 or xfs
	// Store is the identity in the store's directory. StoreErr is set if the identity is unreadable or invalid. Both
	// are empty if no store exists yet.
	Store    *store.Identity
	StoreErr string
	// Beside lists the unexpected files in the file system of a store.
	Beside []string
}

// empty reports whether neither a store nor other files were observed in the file system.
func (c Content) empty() bool { return c.Store == nil && c.StoreErr == "" && len(c.Beside) == 0 }

// Point describes a mount point and, if the disk's file system is mounted there, the directories in it.
type Point struct {
	Missing bool
	// Err is the reason why the path cannot be a mount point: it is a file, a link or a non-empty directory.
	Err  string
	Dirs map[string]Dir // by the spec's path
}

// Dir is the observed state of a directory.
type Dir struct {
	Missing  bool
	NotDir   bool
	UID, GID int
	Mode     Mode
}

// at returns the topmost mount at point, if any.
func (m Machine) at(point string) (mountinfo.Mount, bool) {
	top, ok := m.Mounts.Of(point)
	return top, ok && top.Point == point
}

// mountedAt reports whether the topmost mount at point is the root of the file system on dev.
func (m Machine) mountedAt(dev *blockdev.Device, point string) (mountinfo.Mount, bool) {
	top, ok := m.at(point)
	return top, ok && top.Major == dev.Major && top.Minor == dev.Minor && top.Root == "/"
}
