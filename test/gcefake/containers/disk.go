// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// disksDir contains one file per disk, for the udev rule. The file is named after the device and contains Google's name
// for the disk.
const disksDir = "etc/google-disks"

// Local SSDs have Google's numbered device names and are identified by their model.
const (
	localSSDName = "local-nvme-ssd-%d"
	localSSDRule = `SUBSYSTEM=="block", KERNEL=="loop*", PROGRAM="/bin/cat /etc/google-disks/%k", RESULT=="local-nvme-ssd-*", ENV{ID_MODEL}="nvme_card"` + "\n"
)

// loop is an attached disk. The device is held open while attached, and the kernel detaches it on the last close, so no
// device leaks if the emulator is killed.
type loop struct {
	device *os.File
	file   string
	path   string // /dev/loop3
	number int
	name   string // file in disksDir
}

// freeLoop serializes finding and claiming a free loop device.
var freeLoop sync.Mutex

// attach creates a loop device backed by file.
func attach(file string) (_ *loop, err error) {
	backing, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = backing.Close() }() // the device holds its own reference
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = control.Close() }() // nothing was written
	freeLoop.Lock()
	defer freeLoop.Unlock()
	const attempts = 20 // another process may claim the same device first
	for range attempts {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("a free loop device: %w", err)
		}
		l := &loop{file: file, path: "/dev/loop" + strconv.Itoa(n), number: n}
		if l.device, err = os.OpenFile(l.path, os.O_RDWR, 0); err != nil {
			return nil, err
		}
		config := unix.LoopConfig{Fd: uint32(backing.Fd())}
		config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR
		err = unix.IoctlLoopConfigure(int(l.device.Fd()), &config)
		if err == nil {
			return l, nil
		}
		_ = l.device.Close() // not claimed by this process
		if !errors.Is(err, unix.EBUSY) {
			return nil, fmt.Errorf("attach %s: %w", file, err)
		}
	}
	return nil, fmt.Errorf("attach %s: %w", file, unix.EBUSY)
}

// detach closes the device and waits until the kernel has released it. After a power cut, a machine's mounts briefly
// outlive its processes, and can still write to a file that is about to be attached to another machine.
func (l *loop) detach() error {
	const patience = 20 * time.Second
	if err := l.device.Close(); err != nil {
		return err
	}
	for give := time.Now().Add(patience); ; {
		backing, err := os.ReadFile(fmt.Sprintf("/sys/block/loop%d/loop/backing_file", l.number))
		if err != nil || strings.TrimSpace(string(backing)) != l.file {
			return nil //nolint:nilerr // a device without a file has no such attribute
		}
		if time.Now().After(give) {
			return fmt.Errorf("%s is still in use: %w", l.path, unix.EBUSY)
		}
		time.Sleep(10 * time.Millisecond) // the kernel has no notification for this
	}
}

// insert attaches a disk and records its name for udev.
func (k *container) insert(file string, a emulator.Attachment) (*loop, error) {
	l, err := attach(file)
	if err != nil {
		return nil, err
	}
	l.name = filepath.Join(k.root, disksDir, filepath.Base(l.path))
	if err := os.WriteFile(l.name, []byte(a.DeviceName), 0o644); err != nil {
		return nil, errors.Join(err, l.detach())
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.mu.disks[a.Disk.ID] = l
	return l, nil
}

// udevTriggerScript returns a script that notifies a machine's udev of an added or removed device and waits for the event. A
// busy machine may lose the event, so the script times out and retries.
func udevTriggerScript(action string) string {
	return `for attempt in 1 2 3; do timeout 20 udevadm trigger --settle --action=` + action + ` "/sys/block/${1#/dev/}" && break; done`
}

// plug attaches a disk to a running machine.
func (k *container) plug(ctx context.Context, file string, a emulator.Attachment) error {
	l, err := k.insert(file, a)
	if err != nil {
		return err
	}
	script := `mknod "$1" b 7 "$2"; chgrp disk "$1"; chmod 660 "$1"; ` + udevTriggerScript("add")
	_, err = k.exec(ctx, "/bin/sh", "-euc", script, "sh", l.path, strconv.Itoa(l.number))
	return err
}

// unplug detaches a disk from a running machine, even if it is in use. A loop device persists while files on it are
// open, so processes with open files are killed. On a real machine they would get I/O errors.
func (k *container) unplug(ctx context.Context, id uint64) error {
	k.mu.Lock()
	l := k.mu.disks[id]
	delete(k.mu.disks, id)
	k.mu.Unlock()
	if l == nil {
		return nil
	}
	script := `awk -v device="7:$2" '$3 == device {print $5}' /proc/self/mountinfo | while read -r at; do
	for process in /proc/[0-9]*; do
		if ls -l "$process/fd" 2>/dev/null | grep -q -F " $at/"; then kill -KILL "${process#/proc/}"; fi
	done
	umount --lazy "$at"
done
umount "$1" 2>/dev/null # a machine that started with the disk has its node by a mount
rm -f "$1"; ` + udevTriggerScript("remove")
	_, err := k.exec(ctx, "/bin/sh", "-c", script, "sh", l.path, strconv.Itoa(l.number))
	return errors.Join(err, os.Remove(l.name), l.detach())
}

// refreshCapacity updates a loop device's capacity to the current size of its file.
func (k *container) refreshCapacity(id uint64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.mu.disks[id]
	if l == nil {
		return nil
	}
	if err := unix.IoctlSetInt(int(l.device.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return fmt.Errorf("grow %s: %w", l.path, err)
	}
	return nil
}
