// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// An unplugged disk is unmounted unless a process has files open on it. systemd tries to unmount only once, and the
// engine keeps running without its side disk. The stale mount would block the mount point when the disk returns, so the
// agent detaches it. It does so only if the kernel no longer knows the device, because a disk that still exists may
// hold the only copy of some data.

// detachDead detaches the side disk's mount if the device is gone.
func (a *Agent) detachDead(spec *agentapi.Spec) {
	if !a.opts.Systemd || spec == nil {
		return
	}
	table, err := mountinfo.Read()
	if err != nil {
		return // the check for missing mounts ignores this error too
	}
	point, dead := deadSide(table, spec, func(number string) bool {
		_, err := os.Lstat("/sys/dev/block/" + number)
		return !errors.Is(err, fs.ErrNotExist)
	})
	if !dead {
		return
	}
	if err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
		a.log.Error("cannot unmount a missing disk", "mount", point, "error", err)
		return
	}
	a.log.Warn("the side disk is missing and was unmounted", "mount", point)
}

// deadSide returns the side disk's mount point, and whether it is mounted from a device for which known returns false.
func deadSide(table mountinfo.Table, spec *agentapi.Spec, known func(number string) bool) (point string, dead bool) {
	if spec.SideDisk == nil || spec.SideDisk.Disk == nil {
		return "", false
	}
	m, ok := table.Of(spec.SideDisk.Disk.Mount)
	return m.Point, ok && m.Point == spec.SideDisk.Disk.Mount && !known(m.MajMin())
}
