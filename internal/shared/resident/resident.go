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
	"context"
	"io"
	"net"
	"os"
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
