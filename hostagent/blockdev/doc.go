// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package blockdev lists the block devices of a machine, in lsblk's terms.
//
// [Discover] reads sysfs, the mount table, the swap list and udev's database from injectable [Roots] into plain
// [Device] values. It runs blkid on devices that are missing from udev's database, and statfs on mounted ones. [Tree]
// arranges the devices by how they are stacked, and [Table] and [JSON] print them in lsblk's formats. Only Discover
// accesses the machine.
//
// The package differs from lsblk 2.38 as follows:
//
//   - With an empty udev database, lsblk reports no file systems. This package falls back to blkid, and then to the
//     mount table.
//   - The transport of vd* devices is "virtio", as in lsblk 2.39 and later.
//   - The serial number of a virtio disk and the WWN of any disk are read from sysfs if udev does not provide them.
//   - SCSI's space padding is trimmed from names.
//   - File system usage is read from a mount point that is not hidden by a later mount.
//
// A device that disappears during discovery is omitted and causes no error. No call blocks indefinitely on a hung disk:
// sysfs is served from memory, and a probe or statfs is abandoned after [AskTimeout] and not repeated until it has
// returned. The package never writes.
//
// Compute Engine device names are resolved even without Google's udev rules (see google.go). The NVMe Identify command
// has been checked only against the kernel's header, not against a real disk.
//
// The hidden paths of an NVMe multipath device are neither listed nor counted. Package layout/disk decides what may be
// formatted or mounted.
package blockdev
