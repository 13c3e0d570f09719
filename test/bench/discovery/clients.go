// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
)

var (
	idleNodeCPU  = figure{"server CPU per idle node", perSecondCPU}
	dialsPerNode = figure{"dials per node and second", count}
)

// realNodes is the number of client nodes of the workloads that simulate none.
func (s size) realNodes() int { return max(3*s.Nodes/1000, 4) }

// clientWorkloads each need a cluster of their own, which starts without client nodes.
func clientWorkloads(s size) []workload {
	fleet := fmt.Sprintf("%d real client nodes", s.realNodes())
	return []workload{
		{
			name: "clients/idle", title: fleet + " are idle", stage: idleClientsStage, measure: idleClients,
			targets: goals{idleNodeCPU: better(3.33)},
		},
		{
			name: "clients/dials", title: fleet + " after two servers have died, once", stage: dialStage, measure: dialDeadServers,
			targets: goals{dialsPerNode: atMost(0.3)},
		},
		{
			name: "clients/restart", title: fmt.Sprintf("%s with %d key watches each; all servers restart with a CPU quota, once", fleet, watchesPerNode),
			stage: clientRestartStage, measure: restartUnderRealNodes, targets: restartGoals,
		},
	}
}

// idleClients measures what each client node adds to the CPU time of the servers.
func idleClients(ctx context.Context, t *trial) error {
	var alone []float64
	err := t.repeatIdle(ctx, t.servers, func(r idleRates) {
		t.record(idleCPU, r.cpu)
		if !t.profiling {
			alone = append(alone, r.cpu)
		}
	})
	if err != nil {
		return err
	}
	err = t.addClients(ctx, t.size.realNodes())
	if err != nil {
		return err
	}
	return t.repeatIdle(ctx, t.servers, func(r idleRates) {
		t.record(idleNodeCPU, max(r.cpu-targets.Median(alone), 0)/float64(len(t.clients)))
	})
}

// dialDeadServers subtracts the dials of the surviving server, which it measures before there are client nodes.
func dialDeadServers(ctx context.Context, t *trial) error {
	alone, err := t.dialsWithoutQuorum(ctx)
	if err != nil {
		return err
	}
	err = t.addClients(ctx, t.size.realNodes())
	if err != nil {
		return err
	}
	all, err := t.dialsWithoutQuorum(ctx)
	if err != nil {
		return err
	}
	t.record(figure{"dials of the last server per second", count}, alone)
	t.record(dialsPerNode, max(all-alone, 0)/float64(len(t.clients)))
	return nil
}

// dialsWithoutQuorum kills all servers but one, waits, and returns the dials per second of all nodes. It then restarts the servers.
func (t *trial) dialsWithoutQuorum(ctx context.Context) (float64, error) {
	wait := 120 * t.duration
	victims := t.servers[1:]
	for _, n := range victims {
		n.Kill()
	}
	if err := sleep(ctx, wait); err != nil {
		return 0, err
	}
	length := wait / 2
	before, err := tcpCounter(dialedCounter)
	if err := errors.Join(err, sleep(ctx, length)); err != nil {
		return 0, err
	}
	after, err := tcpCounter(dialedCounter)
	for _, n := range victims {
		err = errors.Join(err, t.launch(n))
	}
	if err != nil {
		return 0, err
	}
	_, err = t.replicate(ctx)
	return (after - before) / length.Seconds(), err
}

func restartUnderRealNodes(ctx context.Context, t *trial) error {
	nodes := t.size.realNodes()
	if err := t.addClients(ctx, nodes); err != nil {
		return err
	}
	return t.restartUnder(ctx, nodes, func(f *keyFleet) error { return f.add(ctx, nodes, t.realAgents) })
}
