// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// transferInterval is the minimum time between two attempts to move leaders, because writes wait during each attempt.
const transferInterval = 15 * time.Second

// missingLeader explains why none of the observed nodes leads a partition.
func missingLeader(nodes observe.Nodes, partition string) error {
	reported := nodes.Health().Leaders[partition]
	if reported == "" {
		return fmt.Errorf("the partition %s has no leader", partition)
	}
	return fmt.Errorf("node %s leads the partition %s, but its host agent does not respond: start that agent, or stop its engine", reported, partition)
}

// moveUnavailableLeaders transfers each leadership of an unavailable node to another server. An engine keeps
// leading without its agent or SSH, but it can then neither learn of a new server nor be stopped for its removal. Callers
// repeat the call while they wait for the leader, so a failure is only reported.
func (w *Apply) moveUnavailableLeaders(ctx context.Context) {
	unavailable := func(name string) bool { return w.members.whyUnavailable(name) != nil }
	if !slices.ContainsFunc(w.inactive(), unavailable) || time.Since(w.members.lastTransfer) < transferInterval {
		return
	}
	nodes := observe.Agents(ctx, w.cluster(), w.withLeaving().Servers())
	leaders := nodes.Health().Leaders
	for _, partition := range slices.Sorted(maps.Keys(leaders)) {
		leader := leaders[partition]
		if !unavailable(leader) {
			continue
		}
		w.Step("node %s: it is unavailable, but leads the partition %s; transfer the leadership", leader, partition)
		if err := w.transferLeader(ctx, nodes, partition); err != nil {
			w.Step("node %s: the leadership was not transferred: %v", leader, err)
		}
		w.members.lastTransfer = time.Now()
	}
}

// transferLeader sends the request to a follower, which forwards it to the leader.
func (w *Apply) transferLeader(ctx context.Context, nodes observe.Nodes, partition string) error {
	ctx, cancel := context.WithTimeout(ctx, observe.AgentTimeout)
	defer cancel()
	c, err := nodes.Client(w.cluster())
	if err != nil {
		return err
	}
	defer c.Close()
	conf, err := c.RaftConfiguration(ctx, partition)
	if err != nil {
		return err
	}
	id, err := successor(conf.Servers, nodes.Health(), w.leaving())
	if err != nil {
		return err
	}
	return c.TransferLeader(ctx, partition, id)
}

// successor returns the ID of the ready voter with the fewest findings, preferably one that stays. The leader's own choice
// could be another node that the apply cannot reach.
func successor(servers []api.RaftServer, verdict health.Verdict, leaving []string) (string, error) {
	var candidates []api.RaftServer
	for _, s := range servers {
		if s.Voter && slices.Contains(verdict.Ready, s.Node) {
			candidates = append(candidates, s)
		}
	}
	if len(candidates) == 0 {
		return "", errors.New("no other voter is ready")
	}
	leaves := func(s api.RaftServer) bool { return slices.Contains(leaving, s.Node) }
	if staying := slices.DeleteFunc(slices.Clone(candidates), leaves); len(staying) > 0 {
		candidates = staying
	}
	best := slices.MinFunc(candidates, func(a, b api.RaftServer) int {
		return cmp.Compare(len(verdict.Of(a.Node)), len(verdict.Of(b.Node)))
	})
	return best.ID, nil
}
