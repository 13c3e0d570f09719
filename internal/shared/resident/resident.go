// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package resident keeps the standard library from waiting for the boot disk while a process serves.
//
// The library reads the time zone and the resolver's configuration on first use, and checks the resolver's
// files again on later lookups, under a lock that all lookups share. [Keep] loads these early. [LookupHost] and [Dial] also
// work if the resolver or a local DNS cache does not respond. [Prefetch] makes it safe to start a command.
//
// The system's CAs are not loaded early: no write needs them, and an operator may install one after the start.
//
// Package memlock does the same for the program itself.
package resident

import (
	"bytes"
	"context"
	"debug/elf"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// resolverFiles are the files whose modification time Go's resolver checks.
var resolverFiles = []string{"/etc/hosts", "/etc/resolv.conf", "/etc/nsswitch.conf"}

// refreshInterval is how soon Keep notices that a file was replaced.
const refreshInterval = time.Minute

// Keep loads what the standard library would load lazily, and keeps the resolver's files open until ctx is done. The kernel
// does not evict the path or the inode of an open file, so a stat needs no disk.
//
// It starts a goroutine that follows replaced files and ends with ctx. Nothing waits for it, because the disk may block it.
func Keep(ctx context.Context) {
	_, _ = time.Now().Zone()
	open := openFiles{}
	open.refresh(ctx)
	go func() {
		defer open.close()
		for retry.Sleep(ctx, refreshInterval) {
			open.refresh(ctx)
		}
	}()
}

// openFiles are the resolver's files, by name.
type openFiles map[string]io.Closer

func (o openFiles) refresh(ctx context.Context) {
	for _, name := range resolverFiles {
		if f, err := os.Open(name); err == nil { // each file is optional
			if previous := o[name]; previous != nil {
				_ = previous.Close() // read only
			}
			o[name] = f
		}
	}
	_, _ = offlineResolver.LookupHost(ctx, "localhost") // parses the files that have changed
}

func (o openFiles) close() {
	for _, f := range o {
		_ = f.Close() // read only
	}
}

// offlineResolver shares the parsed files with every other resolver, but sends no query.
var offlineResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}

// maxInterpreters is the kernel's limit on nested interpreters, plus one for the dynamic linker.
const maxInterpreters = 6

// Prefetch reads what the kernel will read to start cmd. Call it immediately before cmd.Start or cmd.Run.
//
// Go starts a command with vfork(2), and cannot preempt the calling goroutine until the kernel has read the headers of the
// command and of its interpreters. If these are on a stalled disk, the next garbage collection stops the whole process.
// Prefetch blocks in ordinary system calls instead, which affects only its caller. It leaves errors to cmd.Start.
func Prefetch(cmd *exec.Cmd) {
	if cmd.Dir != "" {
		_, _ = os.Stat(cmd.Dir)
	}
	for path, i := cmd.Path, 0; path != "" && i <= maxInterpreters; i++ {
		if !filepath.IsAbs(path) {
			path = filepath.Join(cmd.Dir, path)
		}
		path = interpreterOf(path)
	}
}

// interpreterOf reads the headers of a script or an ELF program, and returns the program that runs it, if any.
func interpreterOf(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, 256) // as much as the kernel reads
	n, _ := f.Read(head)
	if line, script := bytes.CutPrefix(head[:n], []byte("#!")); script {
		for word := range bytes.FieldsSeq(line) {
			return string(word)
		}
		return ""
	}
	program, err := elf.NewFile(f)
	if err != nil {
		return ""
	}
	for _, segment := range program.Progs {
		if segment.Type == elf.PT_INTERP {
			name, _ := io.ReadAll(io.LimitReader(segment.Open(), 4096))
			return string(bytes.TrimRight(name, "\x00"))
		}
	}
	return ""
}
