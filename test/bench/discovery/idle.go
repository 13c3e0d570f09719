// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// A role selects a node.
type role string

const (
	leaderRole   role = "leader"
	followerRole role = "follower"
	clientRole   role = "client node"
)

func (r role) cpu() figure { return figure{string(r) + ": CPU", perSecondCPU} }

// idle measures nodes while no client sends requests.
func idle(roles ...role) measurement {
	return func(ctx context.Context, t *trial) error {
		leader, follower, err := t.roles(ctx)
		if err != nil {
			return err
		}
		nodes := map[role]*node{leaderRole: leader, followerRole: follower, clientRole: t.plainClient()}
		usage := func() map[role]harness.Usage {
			all := map[role]harness.Usage{}
			for _, r := range roles {
				all[r], _ = harness.Total(nodes[r].Process) // exited reports a node that has exited
			}
			return all
		}
		if err := sleep(ctx, 4*t.duration); err != nil { // until the work that follows a start is done
			return err
		}
		return t.repeat(ctx, func() error {
			start, before := time.Now(), usage()
			if err := sleep(ctx, 3*t.duration); err != nil {
				return err
			}
			after, seconds := usage(), time.Since(start).Seconds()
			for _, r := range roles {
				t.record(r.cpu(), milliseconds(after[r].CPU-before[r].CPU)/seconds)
				t.record(figure{string(r) + ": wake-ups per second", count}, float64(after[r].Sleeps-before[r].Sleeps)/seconds)
				t.record(figure{string(r) + ": resident memory", megabytes}, float64(after[r].Resident)/1e6)
			}
			return nil
		})
	}
}

var (
	idleCPU     = figure{"CPU of all nodes", perSecondCPU}
	idleTraffic = figure{"bytes between nodes per second", kilobytes}
)

// idleCluster measures all nodes together, for long enough to include their periodic work.
func idleCluster(ctx context.Context, t *trial) error {
	t.http.CloseIdleConnections()
	err := sleep(ctx, 20*t.duration) // until gossip has spread the joins
	if err != nil {
		return err
	}
	return t.repeat(ctx, func() error {
		before, err := loopbackBytes()
		if err != nil {
			return err
		}
		end := t.meter()
		err = sleep(ctx, 20*t.duration)
		if err != nil {
			return err
		}
		w := end()
		after, err := loopbackBytes()
		if err != nil {
			return err
		}
		t.record(idleCPU, w.spent.sum(t.nodes()).cpu/w.length.Seconds())
		t.record(idleTraffic, (after-before)/1e3/w.length.Seconds())
		return nil
	})
}

// loopbackBytes returns the traffic of the network namespace's loopback interface. The counters of a process omit datagrams.
func loopbackBytes() (total float64, err error) {
	text, err := os.ReadFile("/proc/net/dev")
	if err != nil {
		return 0, err
	}
	_, counters, _ := strings.Cut(string(text), " lo:")
	_, err = fmt.Sscan(counters, &total)
	return total, err
}
