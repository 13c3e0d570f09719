// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// BenchmarkClients starts HOLDFAST_CLIENTS client nodes (default 100) on one machine. It measures how long gossip takes
// to converge, first after they join and then after half of them fail. In between, it checks that a flapping link does
// not mark any node as failed.
func BenchmarkClients(b *testing.B) {
	many, _ := strconv.Atoi(os.Getenv("HOLDFAST_CLIENTS"))
	if many == 0 {
		many = 100
	}
	for b.Loop() {
		c := New(b, Options{Configure: func(cfg *node.Config) { cfg.Gossip = &node.Gossip{} }})
		c.Leader("default")
		began := time.Now()
		var clients []*node.Client
		for i := range many {
			name, knows := fmt.Sprintf("client-%03d", i), c.names[i%len(c.names)]
			if i == 0 { // this client's link will flap
				clients = append(clients, c.client(name, knows))
			} else {
				clients = append(clients, c.clientOn(node.TCP{}, name, knows))
			}
		}
		agree := func(want int) error {
			for i, cl := range clients {
				alive := 0
				if pool := cl.Gossip(); pool != nil {
					for _, m := range pool.Members() {
						if m.Status.String() == "alive" {
							alive++
						}
					}
				}
				if alive != want {
					return fmt.Errorf("client %d knows %d of %d", i, alive, want)
				}
			}
			return nil
		}
		await := func(want int) {
			b.Helper()
			for end := time.Now().Add(time.Minute); ; <-time.After(50 * time.Millisecond) {
				if err := agree(want); err == nil {
					return
				} else if time.Now().After(end) {
					b.Fatal(err)
				}
			}
		}
		await(many + 3)
		b.ReportMetric(time.Since(began).Seconds(), "s/all-known")
		for range 10 {
			c.Cut("a", "client-000", true)
			<-time.After(300 * time.Millisecond)
			c.Cut("a", "client-000", false)
			<-time.After(200 * time.Millisecond)
			if err := agree(many + 3); err != nil {
				b.Errorf("while a link flaps: %v", err)
			}
		}
		gone := clients[many/2:]
		clients = clients[:many/2]
		failed := time.Now()
		var wg sync.WaitGroup
		for _, cl := range gone {
			wg.Go(func() { c.stopClient(cl) })
		}
		wg.Wait()
		b.ReportMetric(time.Since(failed).Seconds(), "s/stopped")
		await(many/2 + 3)
		b.ReportMetric(time.Since(failed).Seconds(), "s/failures-known")
		for _, cl := range clients {
			wg.Go(func() { c.stopClient(cl) })
		}
		wg.Wait()
	}
}
