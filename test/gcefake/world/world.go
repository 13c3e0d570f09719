// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

// Package world isolates a cloud emulator in its own network, mount and PID namespaces. Addresses such as 10.128.0.2
// and 169.254.169.254 then conflict neither with the host nor with concurrent runs.
//
// A process enters the world by re-executing itself as the init process of the new namespaces. Everything started
// inside is killed when that process exits, and it is killed in turn when the outer process exits for any reason, so no
// process, mount or interface is left behind. The kernel does not remove the world's directory and cgroups. The next
// Open removes them, using a lock to detect that their owner has exited.
package world

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/iap"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/metadata"
	"github.com/holdfastdb/terraform-provider-holdfast/test/scratch"
)

// inside is the environment variable that marks the inner process.
const inside = "HOLDFAST_GCE_WORLD"

// The world's network is one bridge to which all machines are attached.
const (
	Bridge = "hfgce0"
	// Internal and External are the prefix lengths of the machines' internal and external addresses.
	Internal = "/8"
	External = "/15"
	// MetadataAddress is the address of the metadata server.
	MetadataAddress = "169.254.169.254:80"
	// externalGateway is the world's own address among the external ones.
	externalGateway = "198.18.0.1"
	// Insider is a further address of the world in the machines' network. No firewall rule applies to it, so a test that binds it
	// can inspect machines that Terraform cannot reach.
	Insider = "10.255.255.253"
)

// ErrMissing is returned if the host lacks a prerequisite, such as root privileges.
var ErrMissing = errors.New("the emulated machines have unmet requirements")

// Inside reports whether this process runs inside a world.
func Inside() bool { return os.Getenv(inside) != "" && os.Getpid() == 1 }

// Enter re-executes the binary inside a new world and returns its exit code. The binary must check Inside first. If
// began is not nil, it receives the inner process's PID, which other processes can use to join the network with
// "nsenter --net --target PID".
func Enter(ctx context.Context, began func(pid int) error) (code int, err error) {
	if os.Geteuid() != 0 {
		return 1, fmt.Errorf("%w: root", ErrMissing)
	}
	self, err := os.Executable()
	if err != nil {
		return 1, err
	}
	runtime.LockOSThread() // Pdeathsig watches the thread
	defer runtime.UnlockOSThread()
	cmd := exec.Command(self, os.Args[1:]...) // it gets SIGTERM and time to exit
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID, Pdeathsig: unix.SIGKILL}
	signals := make(chan os.Signal, 4) // signals beyond the buffer may safely be dropped
	signal.Notify(signals, unix.SIGTERM, unix.SIGINT)
	defer signal.Stop(signals)
	if err := cmd.Start(); err != nil {
		return 1, fmt.Errorf("entering namespaces: %w", err)
	}
	done := make(chan error, 1) // receives the result of Wait
	go func() { done <- cmd.Wait() }()
	if began != nil {
		if err := began(cmd.Process.Pid); err != nil {
			return 1, errors.Join(err, cmd.Process.Kill(), <-done)
		}
	}
	for {
		select {
		case s := <-signals:
			_ = cmd.Process.Signal(s) // it may have exited already
		case <-ctx.Done():
			_ = cmd.Process.Signal(unix.SIGTERM)
			ctx = context.WithoutCancel(ctx)
		case err := <-done:
			if exit, ok := errors.AsType[*exec.ExitError](err); ok {
				return exit.ExitCode(), nil
			}
			return cmd.ProcessState.ExitCode(), err
		}
	}
}

// World holds the resources inside the namespaces.
type World struct {
	// Dir is a scratch directory that Close removes.
	Dir string
	// Metadata is served at its real address.
	Metadata *metadata.Server

	own *scratch.Dir
	web net.Listener
}

const groupsRoot = "/sys/fs/cgroup"

// dirs manages the worlds' directories. Each world's cgroups are named after its directory.
var dirs = scratch.Kind{Prefix: "holdfast-gce-", Release: func(dir string) (err error) {
	for _, root := range Hierarchies() {
		err = errors.Join(err, removeGroups(filepath.Join(root, filepath.Base(dir))))
	}
	return err
}}

// Open sets up the world's mounts, network and metadata server. Call it once, in the inner process.
func Open() (*World, error) {
	if !Inside() {
		return nil, errors.New("the process has not entered its namespaces")
	}
	// The namespace starts with a copy of each of the host's mounts, and a copy keeps its device in use. Make the copies
	// slave mounts: they then follow the host's unmounts, provided that the host's mounts are shared, and mounts that are
	// created in the namespace do not propagate to the host.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return nil, fmt.Errorf("stop mounts from propagating to the host: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return nil, fmt.Errorf("mount /proc: %w", err)
	}
	if err := dirs.Sweep(); err != nil {
		return nil, err
	}
	own, err := dirs.Make()
	if err != nil {
		return nil, err
	}
	w := &World{Dir: own.Path, Metadata: &metadata.Server{}, own: own}
	if err := w.network(); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

func (w *World) network() error {
	for _, line := range []string{
		"link set lo up",
		"link add " + Bridge + " address 42:00:00:00:00:01 type bridge", // otherwise it changes with the ports, and machines keep the old one
		"addr add " + metadata.Gateway + Internal + " dev " + Bridge,
		"addr add " + externalGateway + External + " dev " + Bridge,
		"addr add " + Insider + "/32 dev " + Bridge,
		"addr add " + iap.Source + "/32 dev " + Bridge,
		"addr add 169.254.169.254/32 dev " + Bridge,
		"link set " + Bridge + " up",
	} {
		if out, err := exec.Command("ip", strings.Fields(line)...).CombinedOutput(); err != nil {
			return fmt.Errorf("ip %s: %w: %s", line, err, strings.TrimSpace(string(out)))
		}
	}
	l, err := net.Listen("tcp", MetadataAddress)
	if err != nil {
		return fmt.Errorf("the metadata server: %w", err)
	}
	w.web = l
	go serve(l, w.Metadata)
	return nil
}

// Close removes what would outlive the process. All machines must have been stopped.
func (w *World) Close() error {
	if w.web != nil {
		_ = w.web.Close() // its clients have been stopped
	}
	return w.own.Remove()
}

// Group returns the name of this world's cgroup in each of Hierarchies.
func (w *World) Group() string { return filepath.Base(w.Dir) }

// Hierarchies returns the roots of the cgroup hierarchies that systemd manages.
func Hierarchies() []string {
	if _, err := os.Stat(groupsRoot + "/cgroup.controllers"); err == nil {
		return []string{groupsRoot}
	}
	var all []string
	for _, h := range []string{"systemd", "unified"} {
		if _, err := os.Stat(filepath.Join(groupsRoot, h, "cgroup.procs")); err == nil {
			all = append(all, filepath.Join(groupsRoot, h))
		}
	}
	return all
}

// removeGroups removes a tree of cgroups. Their processes have been killed but may not have exited yet, so it retries
// for up to 5 seconds.
func removeGroups(root string) error {
	const patience = 5 * time.Second
	for give := time.Now().Add(patience); ; {
		var dirs []string
		err := filepath.WalkDir(root, func(path string, d os.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				dirs = append(dirs, path)
			}
			return nil //nolint:nilerr // skip groups that were removed concurrently
		})
		for i := len(dirs) - 1; i >= 0; i-- {
			if rmErr := unix.Rmdir(dirs[i]); rmErr != nil && !errors.Is(rmErr, unix.ENOENT) {
				err = errors.Join(err, fmt.Errorf("remove the control group %s: %w", dirs[i], rmErr))
			}
		}
		if err == nil || time.Now().After(give) {
			return err
		}
		time.Sleep(50 * time.Millisecond) // poll until the groups are empty
	}
}
