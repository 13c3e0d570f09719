// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package resident keeps the standard library from waiting for the boot disk while a process serves.
//
// The library reads the time zone, the system's CAs and the resolver's configuration on first use, and checks the resolver's
// files again on later lookups, under a lock that all lookups share. [Keep] loads these early. [LookupHost] and [Dial] also
// work if the resolver or a local DNS cache does not respond. [Prefetch] makes it safe to start a command.
//
// Package memlock does the same for the program itself.
package resident

import (
	"context"
	"crypto/x509"
	"io"
	"net"
	"os"
	"time"
)

// resolverFiles are the files whose modification time Go's resolver checks.
var resolverFiles = []string{"/etc/hosts", "/etc/resolv.conf", "/etc/nsswitch.conf"}

// refreshInterval is how soon Keep notices that a file was replaced.
const refreshInterval = time.Minute

// Keep loads what the standard library would load lazily, and keeps the resolver's files open until ctx is done. The kernel
// does not evict the path or the inode of an open file, so a stat needs no disk. Keep may block on the disk: do not wait for it.
func Keep(ctx context.Context) {
	_, _ = time.Now().Zone()
	_, _ = x509.SystemCertPool() // whoever needs them gets the error
	tick := time.NewTicker(refreshInterval)
	defer tick.Stop()
	open := map[string]io.Closer{}
	defer func() {
		for _, f := range open {
			_ = f.Close() // read only
		}
	}()
	for {
		for _, name := range resolverFiles {
			if f, err := os.Open(name); err == nil { // each file is optional
				if previous := open[name]; previous != nil {
					_ = previous.Close() // read only
				}
				open[name] = f
			}
		}
		_, _ = offlineResolver.LookupHost(ctx, "localhost") // parses the files that have changed
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// offlineResolver shares the parsed files with every other resolver, but sends no query.
var offlineResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }}
