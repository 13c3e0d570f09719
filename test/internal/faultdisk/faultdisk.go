// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package faultdisk provides a real file system on a disk that can be slow, stall, fail and lose power.
//
//	ext4 ▸ loop device ▸ one file served through FUSE ▸ image in memory
//
// Faults occur below the page cache, as with a real disk: a stall also blocks page faults, directory lookups and the file
// system's journal, while cached reads still succeed. The loop device has one queue, so a slow flush delays the requests behind it.
//
// Each disk is served by a child process, which is a copy of the importing program. No stall can block it, and it removes
// the disk if the program dies. The package needs root, /dev/fuse, loop devices and mkfs.ext4.
package faultdisk

import (
	"errors"
	"fmt"
	"io/fs"
	"net/rpc"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Fault is the behavior of a disk. The zero value is a healthy disk.
type Fault struct {
	FlushDelay    time.Duration // added to each cache flush; one fsync causes one or two flushes
	Stall         bool          // reads, writes and flushes block until the fault changes
	Fail          bool          // reads, writes and flushes fail with EIO
	IgnoreFlushes bool          // flushes succeed, and make nothing durable
}

// Options configure a disk.
type Options struct {
	// Size is in bytes, and defaults to 1 GiB. Only the blocks that were written use memory.
	Size int64
	// ImageDir stores the image in an unnamed file in this directory, instead of in memory.
	ImageDir string
}

// Disk is a mounted file system. Set and CutPower are safe for concurrent use.
type Disk struct {
	// Dir is the mount point. It belongs to root, and contains lost+found.
	Dir string

	node    string // the file that FUSE serves
	device  string // the loop device
	server  *exec.Cmd
	control *rpc.Client
	fault   atomic.Value // the Fault that was last set
}

// Available returns why this process cannot create disks, or nil.
func Available() error {
	if os.Geteuid() != 0 {
		return errors.New("disks with faults need root")
	}
	_, err := exec.LookPath("mkfs.ext4")
	for _, device := range []string{"/dev/fuse", loopControl} {
		if failed := unix.Access(device, unix.W_OK); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", device, failed))
		}
	}
	return err
}

// New mounts an empty file system at dir, which it creates. The caller must call Close.
func New(dir string, opts Options) (*Disk, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	image, err := newImage(opts)
	if err != nil {
		return nil, fmt.Errorf("creating the image for %s: %w", dir, err)
	}
	defer image.Close()
	d := &Disk{Dir: dir}
	if err := d.startServer(image); err != nil {
		return nil, fmt.Errorf("starting the server for %s: %w", dir, err)
	}
	if err := d.control.Call("Device.Mount", dir, &d.node); err != nil {
		return nil, errors.Join(fmt.Errorf("serving the image for %s through FUSE: %w", dir, err), d.stopServer())
	}
	if err := d.mount(); err != nil {
		return nil, errors.Join(err, d.stopServer())
	}
	return d, nil
}

// Set replaces the disk's fault. It also applies to the requests that are stalled.
func (d *Disk) Set(f Fault) error {
	d.fault.Store(f)
	return d.control.Call("Device.Set", f, nil)
}

// Fault returns the disk's fault.
func (d *Disk) Fault() Fault {
	f, _ := d.fault.Load().(Fault)
	return f
}

// CutPower discards every block that was not flushed. Stalled and later requests fail with EIO.
// Kill the processes that use the disk, and then call PowerOn.
func (d *Disk) CutPower() error { return d.control.Call("Device.CutPower", struct{}{}, nil) }

// PowerOn mounts the disk again, healthy and with empty caches, which replays the file system's journal.
func (d *Disk) PowerOn() error {
	if err := d.unmount(); err != nil {
		return err
	}
	if err := d.Set(Fault{}); err != nil {
		return err
	}
	return d.mount()
}

// Evict writes the disk's dirty pages and drops its data and metadata from the kernel's caches, except for the pages that
// a process has mapped. It blocks while the disk is stalled.
func (d *Disk) Evict() error {
	err := filepath.WalkDir(d.Dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = withFile(path, unix.O_RDONLY, func(fd int) error {
				return errors.Join(unix.Fdatasync(fd), unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED))
			})
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // the file was removed during the walk
		}
		return err
	})
	return errors.Join(err,
		unix.Mount("", d.Dir, "", unix.MS_REMOUNT, ""), // syncs, and drops unused directory entries
		withFile(d.Dir, unix.O_RDONLY, func(fd int) error { return unix.IoctlSetPointerInt(fd, ext4Checkpoint, 0) }),
		withFile(d.device, unix.O_RDONLY, func(fd int) error { return unix.IoctlSetInt(fd, unix.BLKFLSBUF, 0) }))
}

// Close ends any fault and removes the disk, even if it returns an error because the file system is still in use.
func (d *Disk) Close() error {
	return errors.Join(d.Set(Fault{}), d.unmount(), d.stopServer())
}

func newImage(opts Options) (*os.File, error) {
	if opts.Size == 0 {
		opts.Size = 1 << 30
	}
	var fd int
	var err error
	if opts.ImageDir == "" {
		fd, err = unix.MemfdCreate("faultdisk", unix.MFD_CLOEXEC)
	} else {
		fd, err = unix.Open(opts.ImageDir, unix.O_TMPFILE|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	}
	if err != nil {
		return nil, err
	}
	image := os.NewFile(uintptr(fd), "image")
	if err := image.Truncate(opts.Size); err != nil {
		return nil, errors.Join(err, image.Close())
	}
	// The image consists of zeros already, so neither the journal nor the inode tables need to be initialized.
	mkfs := exec.Command("mkfs.ext4", "-q", "-F", "-b", fmt.Sprint(blockSize), "-m", "0", "-E", "lazy_journal_init=1", "/proc/self/fd/3")
	mkfs.ExtraFiles = []*os.File{image}
	if out, err := mkfs.CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("mkfs.ext4: %w: %s", err, out), image.Close())
	}
	return image, nil
}

func (d *Disk) startServer(image *os.File) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "control"), os.NewFile(uintptr(pair[1]), "control")
	defer theirs.Close()
	d.server = &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{serverName, d.Dir}, Dir: "/", Stderr: os.Stderr, ExtraFiles: []*os.File{theirs, image},
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}, // it must outlive a signal to the program's process group
	}
	if err := d.server.Start(); err != nil {
		return errors.Join(err, ours.Close())
	}
	d.control = rpc.NewClient(ours)
	return nil
}

func (d *Disk) stopServer() error { return errors.Join(d.control.Close(), d.server.Wait()) }

const (
	loopControl    = "/dev/loop-control"
	ext4Checkpoint = 0x4004662b // EXT4_IOC_CHECKPOINT, after which the journal no longer pins metadata in the cache
)

// mount attaches a loop device, which the kernel detaches again when the file system is unmounted.
func (d *Disk) mount() error {
	attach := func(control, backing int) error {
		n, err := unix.IoctlRetInt(control, unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return err
		}
		d.device = fmt.Sprintf("/dev/loop%d", n)
		return withFile(d.device, unix.O_RDWR, func(loop int) error {
			config := unix.LoopConfig{Fd: uint32(backing), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
			if err := unix.IoctlLoopConfigure(loop, &config); err != nil {
				return err
			}
			return unix.Mount(d.device, d.Dir, "ext4", 0, "noinit_itable")
		})
	}
	err := withFile(loopControl, unix.O_RDWR, func(control int) error {
		return withFile(d.node, unix.O_RDWR, func(backing int) error {
			return whileBusy(func() error { return attach(control, backing) }) // another process may take the free device first
		})
	})
	if err != nil {
		return fmt.Errorf("mounting a loop device at %s: %w", d.Dir, err)
	}
	return nil
}

func (d *Disk) unmount() error {
	if err := whileBusy(func() error { return unix.Unmount(d.Dir, 0) }); err != nil {
		return fmt.Errorf("unmounting %s: %w", d.Dir, err)
	}
	return nil
}

// whileBusy retries f for some seconds, because a killed process releases its files asynchronously.
func whileBusy(f func() error) error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		if err := f(); !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			return err
		}
	}
}

func withFile(path string, mode int, f func(fd int) error) error {
	fd, err := unix.Open(path, mode|unix.O_CLOEXEC, 0)
	if err != nil {
		return &fs.PathError{Op: "open", Path: path, Err: err}
	}
	return errors.Join(f(fd), unix.Close(fd))
}
