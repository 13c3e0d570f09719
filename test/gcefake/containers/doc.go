// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

// Package containers runs the emulator's instances as systemd-nspawn containers. Each runs a full Debian with systemd,
// udev, sshd and Google's guest agent, and boots in seconds. Disks are loop devices over sparse files, and appear under
// Google's device names.
//
// A container differs from a real machine in these ways:
//
//   - It shares the host's kernel, including the clock, the boot ID and the list of block devices. It can open only its
//     own devices.
//   - All disk types are as fast as the host's disk.
//   - An external address is assigned directly to its interface.
package containers
