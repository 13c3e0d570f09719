// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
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
	idleCPU       = figure{"servers: CPU", perSecondCPU}
	idleWakeUps   = figure{"servers: wake-ups per second", count}
	idleTraffic   = figure{"servers: bytes per second", kilobytes}
	clientTraffic = figure{"client node: bytes per second", kilobytes}
)

// idleCluster measures the servers alone, and then what client nodes add.
func idleCluster(ctx context.Context, t *trial) error {
	var alone []float64
	err := t.repeatIdle(ctx, t.servers, func(r idleRates) {
		t.record(idleCPU, r.cpu)
		t.record(idleWakeUps, r.wakeUps)
		t.record(idleTraffic, r.kilobytes)
		if !t.profiling {
			alone = append(alone, r.kilobytes)
		}
	})
	if err != nil {
		return err
	}
	err = t.addClients(ctx, hostStage.clientNodes())
	if err != nil {
		return err
	}
	return t.repeatIdle(ctx, t.clients, func(r idleRates) {
		nodes := float64(len(t.clients))
		t.record(clientRole.cpu(), r.cpu/nodes)
		t.record(clientTraffic, max(r.kilobytes-targets.Median(alone), 0)/nodes)
	})
}

// idleRates are what some nodes use together, and the traffic of all nodes, per second.
type idleRates struct{ cpu, wakeUps, kilobytes float64 }

// repeatIdle measures nodes for long enough to include their periodic work.
func (t *trial) repeatIdle(ctx context.Context, nodes []*node, record func(idleRates)) error {
	var processes []*harness.Process
	for _, n := range nodes {
		processes = append(processes, n.Process)
	}
	t.http.CloseIdleConnections()
	if err := sleep(ctx, 30*t.duration); err != nil { // until gossip has spread the joins
		return err
	}
	return t.repeat(ctx, func() error {
		start := time.Now()
		before, _ := harness.Total(processes...) // exited reports a node that has exited
		bytesBefore, err := loopbackBytes()
		if err := errors.Join(err, sleep(ctx, 20*t.duration)); err != nil {
			return err
		}
		after, _ := harness.Total(processes...)
		bytesAfter, err := loopbackBytes()
		if err != nil {
			return err
		}
		seconds := time.Since(start).Seconds()
		record(idleRates{
			cpu:       milliseconds(after.CPU-before.CPU) / seconds,
			wakeUps:   float64(after.Sleeps-before.Sleeps) / seconds,
			kilobytes: (bytesAfter - bytesBefore) / 1e3 / seconds,
		})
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
