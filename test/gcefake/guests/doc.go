// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

// Package guests runs the emulator's instances as the QEMU guests of test/vm. Each runs Debian on an emulated CPU, with
// its own kernel, systemd and Google's guest agent, and boots in less than a minute. Disks are SCSI disks that identify
// themselves like Google's.
//
// A guest differs from a Compute Engine instance in these ways:
//
//   - It has one CPU and 768 MiB of memory, regardless of its machine type.
//   - All disk types use SCSI and are as fast as the host's disk.
//   - Only one image is available, and a boot disk stays tied to the machine that first booted from it.
//   - It has no external address.
package guests
