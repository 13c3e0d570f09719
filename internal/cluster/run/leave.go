// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// Leaving describes the nodes that the plan removes from the cluster.
type Leaving struct {
	// Clients are the leaving nodes that are not servers.
	Clients []string
	// From is a platform that reaches all nodes of the previous configuration, including the leaving ones.
	From platform.Platform
}

// leave removes nodes one at a time, after the new servers have joined. The engine stops, which transfers its leaderships.
// The other servers then remove it from the raft configuration, and only then are its disks deleted. The other nodes' specs
// list it until that point.
func (w *Apply) leave(ctx context.Context) error {
	if len(w.leaving()) == 0 {
		return nil
	}
	if len(w.withLeaving().Servers()) > len(w.Want.Servers()) {
		if err := w.join(ctx); err != nil {
			return err
		}
	}
	if err := step.Run(ctx, w.nextRemoval, w.steps()); err != nil {
		return err
	}
	if _, stops := w.Platform.(platform.Stopper); stops && w.members.leaverDown {
		w.members.leaverDown = false
		if err := w.provide(ctx); err != nil { // its stops were postponed
			return err
		}
	}
	return w.certify(ctx) // so was a new CA
}

// nextRemoval returns the step that removes the next node, or nil.
func (w *Apply) nextRemoval(ctx context.Context) (*step.Step, error) {
	if len(w.leaving()) == 0 {
		return nil, nil
	}
	d := w.withLeaving()
	nodes := observe.Agents(ctx, w.cluster(), d.Names())
	name := plan.NextToLeave(plan.Nodes(d, nodes), w.leaving())
	owner := plan.Owners{}.With(w.ID, nodes)[name]
	if err := platform.CheckPool(name, owner.Pool, ""); err != nil { // a failed apply has recorded the node, and its engine must keep running
		w.Notices = append(w.Notices, keptForPool(err))
		w.members.left = append(w.members.left, name)
		return w.nextRemoval(ctx)
	}
	s := &step.Step{
		Text: plan.Leaves(name, d.Nodes[name].Client).String(),
		Do:   func(ctx context.Context) error { return w.remove(ctx, name) },
	}
	w.drainFirst(s, w.cluster(), name)
	if !d.Nodes[name].Client {
		s.Precondition = w.unlessSkipped(func(nodes []plan.Node, name string) string { return plan.MayRemove(nodes, name, w.inactive()) }, name)
		restarted := w.Plan.In(plan.StageRestart).Nodes() // the same edit may add a server and revert another
		w.soakFirst(s, name, func(n plan.Node) bool { return slices.Contains(restarted, n.Name) })
	}
	return s, nil
}

// remove takes a node out of the cluster, and deletes its machine or disks.
func (w *Apply) remove(ctx context.Context, name string) error {
	isClient := slices.Contains(w.Leaving.Clients, name)
	if isClient {
		w.stopClient(ctx, name)
	} else {
		if err := w.demoteIfNeeded(ctx, name); err != nil {
			return err
		}
		if err := w.expel(ctx, w.cluster(), name, ""); err != nil {
			return err
		}
	}
	err := w.Leaving.From.Remove(ctx, w.ID, "", name, func(line string) { w.Step("%s", line) })
	if isClient && !errors.Is(err, platform.ErrOtherPool) {
		w.forget(ctx, name, observe.Agents(ctx, w.cluster(), w.Want.Servers()))
	}
	switch {
	case errors.Is(err, platform.ErrOtherPool):
		w.Notices = append(w.Notices, keptForPool(err))
	case errors.Is(err, problem.ErrNoAnswer), errors.Is(err, platform.ErrReinstalled), errors.Is(err, platform.ErrNotErased):
		// Each may be permanent, which must not block the removal.
		w.Step("node %s: its machine was not cleaned up, and keeps its data", name)
		hasCAKey := w.Want.HasOwnCA() && !isClient
		w.Notices = append(w.Notices, plan.NotErased(w.ID, name, hasCAKey, err))
	case err != nil:
		return err
	}
	w.members.left = append(w.members.left, name)
	return nil
}

// demoteIfNeeded takes the vote from the leaving one of two voters. Once it has stopped, the other has no quorum to remove it.
func (w *Apply) demoteIfNeeded(ctx context.Context, name string) error {
	d := w.withLeaving()
	d.Nodes[name] = spec.Node{Voter: true} // after an interruption, the specs may say otherwise
	if plan.KeepsQuorum(d.Voters(), 1) || !observe.Agents(ctx, w.cluster(), []string{name})[name].EngineRunning() {
		return nil
	}
	servers := slices.DeleteFunc(d.Servers(), func(server string) bool { return w.members.whyUnavailable(server) != nil })
	err := each(ctx, servers, func(ctx context.Context, server string) error {
		return w.editServers(ctx, server, func(all []agentapi.Server) []agentapi.Server {
			for i := range all {
				all[i].Voter = all[i].Voter && all[i].Name != name
			}
			return all
		})
	})
	if err != nil {
		return err
	}
	return step.HealthGate(func(ctx context.Context) (string, error) { return w.stillVotes(ctx, name), nil }).Wait(ctx, w.steps())
}

// stillVotes returns why the named server is not known to be a non-voter in every partition, or the empty string.
func (w *Apply) stillVotes(ctx context.Context, name string) string {
	voters, err := w.raftVoters(ctx, observe.Agents(ctx, w.cluster(), w.Want.Servers()))
	switch {
	case err != nil:
		return err.Error()
	case slices.Contains(voters, name):
		return "it still votes"
	}
	return ""
}

// raftVoters returns the nodes that vote in any partition.
func (w *Apply) raftVoters(ctx context.Context, nodes observe.Nodes) (names []string, err error) {
	servers, err := raftServers(ctx, w.cluster(), nodes)
	for _, s := range servers {
		if s.Voter {
			names = append(names, s.Node)
		}
	}
	return names, err
}

// raftServers returns the members of all partitions.
func raftServers(ctx context.Context, p platform.Platform, nodes observe.Nodes) (all []api.RaftServer, err error) {
	ctx, cancel := context.WithTimeout(ctx, observe.AgentTimeout)
	defer cancel()
	c, err := nodes.Client(p)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, partition := range nodes.Partitions() {
		conf, err := c.RaftConfiguration(ctx, partition)
		if err != nil {
			return nil, err
		}
		all = append(all, conf.Servers...)
	}
	return all, nil
}

// stopClient stops a client's engine, if its agent responds.
func (w *Apply) stopClient(ctx context.Context, name string) {
	if _, err := w.cluster().Node(name).Agent().Stop(ctx); err != nil {
		w.Step("node %s: its engine was not stopped (%v)", name, err)
	}
}

// forget removes a client from the other nodes' member lists immediately. They would otherwise reap it only after days. It
// follows the platform's removal, which may find that a silent node belongs to a pool.
func (w *Apply) forget(ctx context.Context, name string, servers observe.Nodes) {
	ctx, cancel := context.WithTimeout(ctx, observe.AgentTimeout)
	defer cancel()
	c, err := servers.Client(w.Platform)
	if err == nil {
		defer c.Close()
		err = c.ForceLeave(ctx, name, true)
	}
	if err != nil {
		w.Step("node %s: the other nodes still list it as failed (%v). To remove it from the list, run: holdfast force-leave -prune %s", name, err, shell.Operand(name))
	}
}

// expelBound is the timeout for removing a server from the raft configuration. It allows for an election.
const expelBound = time.Minute

// expel stops a node's engine, if its agent responds, and removes the node from the raft configuration. The parameter only
// names the partition to remove it from. If that name is empty, the node is removed from all partitions.
func (w *Apply) expel(ctx context.Context, at platform.Platform, name, only string) error {
	if _, err := at.Node(name).Agent().Stop(ctx); err != nil {
		w.Step("node %s: its engine was not stopped (%v): the others continue without it", name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, expelBound)
	defer cancel()
	tick := time.NewTicker(w.pollInterval())
	defer tick.Stop()
	for {
		err := w.withoutServer(ctx, at, name, only)
		if err == nil {
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("its server could not be removed from the cluster: %w", err)
		}
	}
}

// withoutServer requests the node's removal from the leader of each partition. It returns nil once no partition
// includes the node.
func (w *Apply) withoutServer(ctx context.Context, at platform.Platform, name, only string) error {
	nodes := observe.Agents(ctx, at, w.withLeaving().Servers())
	partitions := nodes.Partitions()
	if only != "" {
		partitions = []string{only}
	}
	slices.Reverse(partitions) // the default partition comes last
	for _, p := range partitions {
		leader := nodes.LeaderOf(p)
		if leader == "" {
			w.moveUnavailableLeaders(ctx)
			return missingLeader(nodes, p)
		}
		if err := removeFrom(ctx, observe.Nodes{leader: nodes[leader]}, at, p, name); err != nil {
			return fmt.Errorf("partition %s: %w", p, err)
		}
	}
	return nil
}

func removeFrom(ctx context.Context, leader observe.Nodes, at platform.Platform, partition, name string) error {
	c, err := leader.Client(at)
	if err != nil {
		return err
	}
	defer c.Close()
	conf, err := c.RaftConfiguration(ctx, partition)
	if err != nil {
		return err
	}
	of := func(s api.RaftServer) bool { return s.Node != name }
	var errs []error
	for _, s := range slices.DeleteFunc(conf.Servers, of) {
		errs = append(errs, c.RemoveServer(ctx, partition, s.ID))
	}
	return errors.Join(errs...)
}
