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
)

// TestStopDrainsConnections checks that a stopping node drains its connections. Clients that fail over to the next node must not see
// a failed write, even though their connections alternate between idle and busy. If the node closes its connections
// immediately, the test fails with "the outcome of the write is unknown: EOF".
func TestStopDrainsConnections(t *testing.T) {
	t.Parallel() // in real time: it depends on how the kernel closes connections
	c := New(t, Options{})
	c.Leader("default")
	for round := range 6 {
		leaving := c.Names()[round%3]
		addresses := []string{c.Node(leaving).HTTPAddr()}
		for _, name := range c.Names() {
			if name != leaving {
				addresses = append(addresses, c.Node(name).HTTPAddr())
			}
		}
		var clients, at sync.WaitGroup // the group "at" waits for each client's first write, because stopping resets connections that are not yet accepted
		at.Add(40)
		stop := make(chan struct{})
		for i := range 40 {
			client, err := c.newAPI(api.Config{Addresses: slices.Clone(addresses)})
			if err != nil {
				t.Fatal(err)
			}
			clients.Go(func() {
				defer client.Close()
				tick := time.NewTicker(10 * time.Millisecond)
				defer tick.Stop()
				for n := 0; ; n++ {
					if err := client.Put(t.Context(), fmt.Sprint(i), fmt.Append(nil, n), api.Write{}); err != nil {
						t.Errorf("round %d, write %d: %v", round, n, err)
						if n == 0 {
							at.Done()
						}
						return
					}
					if n == 0 {
						at.Done()
					}
					select {
					case <-stop:
						return
					case <-tick.C:
					}
				}
			})
		}
		at.Wait()
		c.Stop(leaving)
		close(stop)
		clients.Wait()
		c.Start(leaving)
	}
}
