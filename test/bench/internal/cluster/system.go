// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"crypto/tls"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

// System is a store that can be measured.
type System interface {
	Name() string
	// command returns the command line of a server.
	command(s *server) ([]string, error)
	// connect returns a client that runs on the host of a server, and talks to that server only.
	connect(host *netns.Host, config *tls.Config) (Client, error)
	usesSideDisk() bool
}

// Client is a client of one server. It is safe for concurrent use.
type Client interface {
	load.Client
	// Local returns the server's own copy of a value.
	Local(ctx context.Context, key string) (string, error)
	// Count reads the keys and values below a prefix from the server's own state, and returns their number.
	Count(ctx context.Context, prefix string) (int, error)
	Status(ctx context.Context) (Status, error)
	// Transfer asks the server, which is the leader, to transfer leadership.
	Transfer(ctx context.Context, to Status) error
	Close()
}

// Status is what a server reports about itself.
type Status = harness.Status

// Disks creates file systems that can hang. Each is identified by its mount point.
type Disks interface {
	Create(ctx context.Context, name string) (string, error)
	// Settle waits until the device below the file systems is idle.
	Settle(ctx context.Context) error
	// Hang returns once the file system works again.
	Hang(ctx context.Context, disk string, d time.Duration) error
	Remove(disk string) error
}

// Environment is what clusters share.
type Environment struct {
	Dir       string // in memory, for configuration files, logs and data
	Artifacts string // keeps logs and profiles, unless it is empty
	Certs     Certs
	Disks     Disks
}
