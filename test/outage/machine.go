// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
)

// machine is three disks and a host agent in its own PID and mount namespaces. Killing the agent kills the engine too.
type machine struct {
	index            int
	name, ip, dir    string
	boot, data, side *faultdisk.Disk // nil until they are created
	agent            *agentapi.Client
	process          *exec.Cmd // nil while the power is off
}

func (n *machine) host() string { return n.name + ".outage.test" }
func (n *machine) url() string  { return "https://" + n.ip + ":8501" }

// socket returns the path of the agent's socket. Like /run on a real machine, it is not on the boot disk.
func (n *machine) socket() string  { return filepath.Join(n.dir, "agent.sock") }
func (n *machine) nodeDir() string { return filepath.Join(n.boot.Dir, "node") }

// install creates the disks, and the files of the boot disk.
func (n *machine) install(o settings, program []byte, hosts string) (err error) {
	// A disk holds all writes with their framing, and a failback may need them twice.
	size := 4<<30 + 3*int64(o.rate)*int64(o.size+256)*int64((o.warmUp+o.duration)/time.Second)
	for name, disk := range map[string]**faultdisk.Disk{"boot": &n.boot, "data": &n.data, "side": &n.side} {
		if *disk, err = faultdisk.New(filepath.Join(n.dir, name), faultdisk.Options{Size: size, ImageDir: o.imageDir}); err != nil {
			return err
		}
	}
	if err := os.Mkdir(filepath.Join(n.boot.Dir, "etc"), 0o755); err != nil {
		return err
	}
	for name, content := range map[string][]byte{
		"holdfast": program, "etc/hosts": []byte(hosts), "etc/nsswitch.conf": []byte("hosts: files\n"), "etc/resolv.conf": []byte("nameserver 127.0.0.1\n"),
	} {
		if err := os.WriteFile(filepath.Join(n.boot.Dir, name), content, 0o755); err != nil {
			return err
		}
	}
	n.agent = agentapi.NewClient(n.socket())
	return n.boot.Evict()
}

// start runs the agent, and waits until it responds.
func (n *machine) start(ctx context.Context) error {
	const script = `mount -t proc proc /proc && mount --bind "$1/etc" /etc && exec "$1/holdfast" agent -dir "$2" -socket "$3" -log-file "$1/agent.log"`
	cmd := exec.Command("/bin/sh", "-c", script, "machine", n.boot.Dir, n.nodeDir(), n.socket()) // kill stops the process
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID, Unshareflags: unix.CLONE_NEWNS, Pdeathsig: unix.SIGKILL, Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("starting the agent of %s: %w", n.name, err)
	}
	n.process = cmd
	return retry(ctx, startTimeout, pollInterval, func() error {
		_, err := n.agent.Status(ctx)
		return err
	})
}

// kill returns when all processes of the machine have exited. Its disks must not be stalled.
func (n *machine) kill() {
	if n.process != nil {
		_, _ = n.process.Process.Kill(), n.process.Wait() // it reports the signal
		n.process = nil
	}
}

// eachDisk calls f for the disks that exist.
func (n *machine) eachDisk(f func(*faultdisk.Disk) error) (err error) {
	for _, d := range []*faultdisk.Disk{n.side, n.data, n.boot} {
		if d != nil {
			err = errors.Join(err, f(d))
		}
	}
	return err
}

// resident returns the resident bytes of a process of the machine, or 0 if it has exited.
func (n *machine) resident(pid int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/root/proc/%d/statm", n.process.Process.Pid, pid))
	var size, pages int64
	_, _ = fmt.Sscan(string(text), &size, &pages)
	return pages * int64(os.Getpagesize())
}

// printThreads prints the kernel stack of each thread of a process of the machine, except for the idle ones.
func (n *machine) printThreads(w io.Writer, pid int) {
	stacks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/%d/task/*/stack", n.process.Process.Pid, pid)) // the pattern is valid
	for _, path := range stacks {
		if stack, err := os.ReadFile(path); err == nil && !bytes.Contains(stack, []byte("futex")) {
			fmt.Fprintf(w, "==> %s: thread %s of the engine\n%s", n.name, filepath.Base(filepath.Dir(path)), stack)
		}
	}
}
