// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build root

package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const stalledDirVariable = "OUTAGE_TEST_STALLED_DIR"

// duringStall runs the calling test again in a child process, with a disk that holds the files. The child calls before
// and, once the disk is evicted and stalled, during. A child that freezes fails the test.
func duringStall(t *testing.T, files map[string]string, before, during func(dir string) error) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	if dir := os.Getenv(stalledDirVariable); dir != "" {
		check(before(dir))
		fmt.Println("ready")
		_, _ = os.Stdin.Read(make([]byte, 1)) // until the parent closes it
		check(during(dir))
		fmt.Println("done")
		return
	}
	needDisks(t)
	disk, err := faultdisk.New(t.TempDir(), faultdisk.Options{Size: 64 << 20})
	check(err)
	defer func() { check(disk.Close()) }()
	for name, content := range files {
		check(os.WriteFile(filepath.Join(disk.Dir, name), []byte(content), 0o755))
	}
	child := exec.CommandContext(t.Context(), "/proc/self/exe", "-test.run=^"+t.Name()+"$")
	// The child is killed, so it cannot remove its temporary files.
	child.Env = append(os.Environ(), stalledDirVariable+"="+disk.Dir, "TMPDIR="+t.TempDir())
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: unix.CLONE_NEWNS}
	stdin, err := child.StdinPipe()
	check(err)
	stdout, childOut, err := os.Pipe()
	check(err)
	defer stdout.Close()
	child.Stdout = childOut
	check(child.Start())
	check(childOut.Close())
	defer func() { _, _, _ = disk.Set(faultdisk.Fault{}), child.Process.Kill(), child.Wait() }()
	lines := bufio.NewScanner(stdout)
	expect := func(want string) {
		t.Helper()
		check(stdout.SetReadDeadline(time.Now().Add(time.Minute)))
		if !lines.Scan() || lines.Text() != want {
			lines.Scan()
			t.Fatalf("the child did not report %q: %q, %v", want, lines.Text(), lines.Err())
		}
	}
	expect("ready")
	check(disk.Evict())
	check(disk.Set(faultdisk.Fault{Stall: true}))
	check(stdin.Close())
	expect("done")
}

// A command whose interpreter is on a stalled disk blocks its caller, but not the garbage collector.
func TestCommandOnStalledDisk(t *testing.T) {
	script := filepath.Join(t.TempDir(), "script")
	duringStall(t, map[string]string{"interpreter": "#!/bin/sh\n"},
		func(dir string) error { return os.WriteFile(script, []byte("#!"+dir+"/interpreter -x\n"), 0o755) },
		func(string) error {
			exited := make(chan error, 1)
			go func() {
				cmd := exec.CommandContext(t.Context(), script)
				resident.Prefetch(cmd)
				exited <- cmd.Run()
			}()
			for range 20 {
				select {
				case err := <-exited:
					return fmt.Errorf("the command was not blocked: %w", err)
				case <-time.After(20 * time.Millisecond):
					runtime.GC()
				}
			}
			return nil
		})
}

// A name that was never looked up is resolved while /etc is stalled.
func TestLookupOnStalledDisk(t *testing.T) {
	tier.Need(t, tier.Long) // it waits for the resolver's cache to expire
	files := map[string]string{"hosts": "127.0.0.1 localhost\n127.0.0.7 peer.test\n", "nsswitch.conf": "hosts: files\n", "resolv.conf": "nameserver 127.0.0.1\n"}
	duringStall(t, files,
		func(dir string) error {
			if err := unix.Mount(dir, "/etc", "", unix.MS_BIND, ""); err != nil {
				return err
			}
			resident.Keep(t.Context())
			return nil
		},
		func(string) error {
			const recheck = 5 * time.Second // the resolver checks its files again after this time
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			for end := time.Now().Add(recheck + time.Second); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
				if _, err := net.DefaultResolver.LookupIPAddr(ctx, "peer.test"); err != nil {
					return err
				}
			}
			return nil
		})
}
