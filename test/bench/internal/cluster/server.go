// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/slowsync"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

type server struct {
	name       string
	host       *netns.Host
	dir, log   string
	certs      string
	data, side string // side is empty without a side disk

	process *harness.Process
	client  Client
	kill    func() // nil while the server is down
}

// Start starts a server that is down, and gives it a new client.
func (c *Cluster) Start(i int) error {
	s := c.servers[i]
	argv, err := c.system.command(s)
	if err != nil {
		return err
	}
	var release func()
	enter := func(start func() error) (err error) {
		release, err = slowsync.Start(c.Topology.Sync, func() error { return s.host.Do(start) })
		return err
	}
	s.process, err = harness.Start(argv, harness.Options{Log: s.log, Append: true, Enter: enter})
	if err != nil {
		return fmt.Errorf("starting server %s: %w", s.name, err)
	}
	s.kill = func() {
		s.process.Kill()
		release()
	}
	client, err := c.system.connect(s.host, c.env.Certs.client.Clone())
	if err != nil {
		return err
	}
	if s.client != nil {
		s.client.Close()
	}
	s.client = client
	return nil
}

// Kill sends SIGKILL to a server, and waits until it has exited.
func (c *Cluster) Kill(i int) {
	if s := c.servers[i]; s.kill != nil {
		s.kill()
		s.kill = nil
	}
}

// Resident returns the mean resident memory of the servers, in bytes.
func (c *Cluster) Resident() (mean int64, err error) {
	for _, s := range c.servers {
		usage, err := harness.Total(s.process)
		if err != nil {
			return 0, err
		}
		mean += usage.Resident / Size
	}
	return mean, nil
}

// withLogs adds the end of each server's log to an error.
func (c *Cluster) withLogs(err error) error {
	for _, s := range c.servers {
		err = errors.Join(err, fmt.Errorf("log of server %s:\n%s", s.name, s.process.Tail()))
	}
	return err
}
