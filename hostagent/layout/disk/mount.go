// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package disk

import (
	"context"
	"strings"

	"golang.org/x/sys/unix"
)

// Mount is the desired state of a mount. Package units generates a systemd unit from UUID, FSType, Where and the
// options.
type Mount struct {
	Field  string `json:"field"`
	UUID   string `json:"uuid"`
	Device string `json:"device"`
	// Number is the device's MAJ:MIN, which is verified after mounting.
	Number  string   `json:"maj:min"`
	Where   string   `json:"where"`
	FSType  string   `json:"fstype"`
	Options []string `json:"options"`
}

// A Mounter mounts file systems, with mount(8) or a systemd unit.
type Mounter interface {
	// Mount returns once the file system is mounted.
	Mount(ctx context.Context, m Mount) error
	// Remount changes the options of a mount.
	Remount(ctx context.Context, m Mount) error
	// Unmount undoes Mount, both immediately and for the next boot.
	Unmount(ctx context.Context, m Mount) error
}

// command mounts with mount(8).
type command struct{ run runner }

func (c command) Mount(ctx context.Context, m Mount) error {
	return c.run(ctx, "mount", "-t", m.FSType, "-o", strings.Join(m.Options, ","), "UUID="+m.UUID, m.Where)
}

func (c command) Remount(ctx context.Context, m Mount) error {
	return c.run(ctx, "mount", "-o", "remount,"+strings.Join(m.Options, ","), m.Where)
}

func (c command) Unmount(_ context.Context, m Mount) error {
	return unix.Unmount(m.Where, unix.UMOUNT_NOFOLLOW)
}
