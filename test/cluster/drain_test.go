// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestStopDrainsConnections checks that a stopping node drains its connections. Clients that fail over to the next node must not see
// a failed write, even though their connections alternate between idle and busy. If the node closes its connections
// immediately, the test fails with "the outcome of the write is unknown".
//
// Draining has a time limit, which a busy machine can exceed, so the test runs in virtual time. The clients' writes are
// spread evenly, so that one of them is on its way whenever the node closes its connections.
func TestStopDrainsConnections(t *testing.T) {
	tier.Costly(t)
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Leader("default")
		for round := range 6 {
			leaving := c.Names()[round%3]
			stopUnderWrites(t, c, leaving)
			c.Start(leaving)
		}
	})
}

// stopUnderWrites stops a node while clients that prefer it keep writing, and fails the test if a write fails.
func stopUnderWrites(t *testing.T, c *Cluster, leaving string) {
	t.Helper()
	addresses := []string{c.Node(leaving).HTTPAddr()}
	for _, name := range c.Names() {
		if name != leaving {
			addresses = append(addresses, c.Node(name).HTTPAddr())
		}
	}
	const writers, period = 40, 10 * time.Millisecond
	var clients sync.WaitGroup
	stop := make(chan struct{})
	for i := range writers {
		client, err := c.newAPI(api.Config{Addresses: slices.Clone(addresses)})
		if err != nil {
			t.Fatal(err)
		}
		clients.Go(func() {
			defer client.Close()
			tick := time.NewTicker(period)
			defer tick.Stop()
			for n := 0; ; n++ {
				if err := client.Put(t.Context(), fmt.Sprint(i), fmt.Append(nil, n), api.Write{}); err != nil {
					t.Errorf("while %s stops, write %d: %v", leaving, n, err)
					return
				}
				select {
				case <-stop:
					return
				case <-tick.C:
				}
			}
		})
		time.Sleep(period / writers)
	}
	time.Sleep(5 * period)
	c.Stop(leaving)
	close(stop)
	clients.Wait()
}
