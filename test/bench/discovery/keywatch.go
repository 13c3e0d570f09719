// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"
)

// watchesPerNode is the number of keys that each client node watches.
const watchesPerNode = 25

var (
	connectionsPerNode = figure{"connections per simulated node", count}
	addedConnections   = figure{"connections that a real node adds", count}
	watchMemory        = figure{"servers' memory for the fleet", megabytes}
	waitingNodeCPU     = figure{"server CPU per waiting node", perSecondCPU}
	failoverCPU        = figure{"CPU of the surviving servers", millis}
)

// hosts is the number of simulated client nodes with key watches, and of tokens in use.
func (s size) hosts() int { return s.Nodes / 10 }

// hostWorkloads need no catalog. Memory is measured with the first fleet, because servers reuse what that has left.
func hostWorkloads(s size) []workload {
	fleet := fmt.Sprintf("%d simulated client nodes with %d key watches each", s.hosts(), watchesPerNode)
	return []workload{
		{
			name: "idle/cluster", title: "three idle servers without data, and then four client nodes", stage: idleStage, measure: idleCluster,
			targets: goals{clientRole.cpu(): better(1.43)},
		},
		{
			name: "token/new", title: fmt.Sprintf("a new token while %d are in use", s.hosts()), stage: tokenStage, measure: newToken,
			targets: goals{creationCPU: better(1), nextReadCPU: better(1)},
		},
		{
			name: "keywatch/change", title: fleet + "; one key changes", stage: hostStage, measure: keyWatchChange,
			targets: goals{connectionsPerNode: atMost(2), addedConnections: atMost(2), watchMemory: better(3), serverCPU: better(5)},
		},
		{
			name: "keywatch/kill", title: fleet + "; a follower is killed, once", stage: hostStage, measure: keyWatchKill,
			targets: goals{failoverCPU: better(1)},
		},
		{
			name: "keywatch/restart", title: fleet + "; all servers restart with a CPU quota, once", stage: restartStage, measure: keyWatchRestart,
			targets: restartGoals,
		},
	}
}

// A footprint is what all servers hold together.
type footprint struct{ sockets, megabytes float64 }

func (b *testbed) footprint() (sum footprint) {
	for _, n := range b.servers {
		resident, _ := memory(n)
		sum.megabytes += resident
		sum.sockets += float64(n.Sockets())
	}
	return sum
}

// connect starts the watches of the real and then of the simulated client nodes. It returns the servers' footprint before,
// between and after these steps.
func (f *keyFleet) connect(ctx context.Context) (stages [3]footprint, err error) {
	t := f.t
	simulated, err := t.system.keyAgents(t)
	if err != nil {
		return stages, err
	}
	t.http.CloseIdleConnections()
	_ = sleep(ctx, t.duration) // until the servers have closed them too; add notices a cancellation
	stages[0] = t.footprint()
	err = f.add(ctx, len(t.clients), t.realAgents)
	if err != nil {
		return stages, err
	}
	stages[1] = t.footprint()
	err = f.add(ctx, t.size.hosts(), simulated)
	if err != nil {
		return stages, err
	}
	err = t.calibrateFleet(ctx)
	stages[2] = t.footprint()
	return stages, err
}

func keyWatchChange(ctx context.Context, t *trial) error {
	return t.withKeyFleet(ctx, len(t.clients)+t.size.hosts(), watchesPerNode, func(f *keyFleet) error {
		if err := t.calibrateFleet(ctx); err != nil {
			return err
		}
		alone := t.background.sum(t.servers).cpu
		stages, err := f.connect(ctx)
		if err != nil {
			return err
		}
		perNode := (stages[2].sockets - stages[1].sockets) / float64(t.size.hosts())
		t.record(connectionsPerNode, math.Round(10*perNode)/10) // the servers' other sockets vary by a few
		t.record(addedConnections, max(stages[1].sockets-stages[0].sockets, 0)/float64(len(t.clients)))
		t.record(watchMemory, max(stages[2].megabytes-stages[0].megabytes, 1))
		t.record(figure{"resident memory of all servers", megabytes}, stages[2].megabytes)
		t.record(waitingCPU, t.background.sum(t.servers).cpu)
		t.record(waitingNodeCPU, max(t.background.sum(t.servers).cpu-alone, 0)/float64(t.size.hosts()))
		err = t.saveProfiles(ctx, t.servers, cpuProfile(20*t.duration).named("waiting"))()
		if err != nil {
			return err
		}
		changes := 0
		err = t.repeat(ctx, func() error {
			return t.propagate(ctx, nil, func(ctx context.Context, _ caller) (time.Time, error) {
				changes++
				return f.change(ctx, changes%watchesPerNode)
			})
		})
		return errors.Join(err, t.saveProfiles(ctx, t.servers, heapProfile)())
	})
}

// keyWatchKill has one run, because client nodes take minutes to return to a restarted server.
func keyWatchKill(ctx context.Context, t *trial) error {
	return t.withKeyFleet(ctx, len(t.clients)+t.size.hosts(), watchesPerNode, func(f *keyFleet) error {
		_, err := f.connect(ctx)
		if err != nil {
			return err
		}
		_, victim, err := t.roles(ctx)
		if err != nil {
			return err
		}
		all := t.servers
		t.servers = slices.DeleteFunc(slices.Clone(all), func(n *node) bool { return n == victim })
		err = t.countElections(ctx, func() error { return f.failOver(ctx, victim) })
		t.servers = all
		if err != nil {
			return err
		}
		err = t.launch(victim)
		if err == nil {
			_, err = t.replicate(ctx)
		}
		return err
	})
}

// failOver measures from the kill until every node has received a later change, and the servers are idle again.
func (f *keyFleet) failOver(ctx context.Context, victim *node) error {
	t := f.t
	profiled := t.saveProfiles(ctx, t.servers, cpuProfile(10*t.duration))
	var took time.Duration
	w, err := t.observe(ctx, func() error {
		start := time.Now()
		victim.Kill()
		last, err := f.change(ctx, 0)
		took = last.Sub(start)
		return errors.Join(err, sleep(ctx, 2*t.duration), t.settle(ctx, 10*t.duration))
	})
	err = errors.Join(err, profiled())
	if err != nil {
		return err
	}
	t.record(failoverCPU, w.net(t.servers...).cpu)
	t.record(lastWatcher, milliseconds(took))
	return f.changeAll(ctx) // shows that no watch was lost
}
