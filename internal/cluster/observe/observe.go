// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package observe reads the current state of a cluster. It queries all agents in parallel, and the engines' API for
// cluster-wide state. It is read-only, stateless and independent of Terraform. A node that does not respond in time is
// reported as unreachable, not as an error.
package observe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	// AgentTimeout limits the wait for one agent's response, which over SSH includes running a command. It covers one
	// login, but not the wait for a tunnel.
	AgentTimeout = 20 * time.Second
	// PendingTimeout limits the wait for an agent that inspects disks and files.
	PendingTimeout = 30 * time.Second
	// parallel is how many agents are queried concurrently. It is high so that the timeouts of unresponsive agents
	// overlap instead of adding up.
	parallel = 64
)

// Node is the observed state of one node.
type Node struct {
	Name string
	// Err is set if the agent returned no status. Status is then empty.
	Err    error
	Status agentapi.Status
}

// Reachable reports whether the agent responded.
func (n Node) Reachable() bool { return n.Err == nil }

// EngineRunning reports whether the agent responded and its engine is serving.
func (n Node) EngineRunning() bool {
	return n.Reachable() && n.Status.Engine.State == agentapi.EngineRunning
}

// Partition returns the named partition as the node's engine reports it.
func (n Node) Partition(name string) (api.Partition, bool) {
	for _, p := range n.Partitions() {
		if p.Name == name {
			return p, true
		}
	}
	return api.Partition{}, false
}

// Partitions returns all partitions as the node's engine reports them.
func (n Node) Partitions() []api.Partition { return n.Status.Engine.Stores.Partitions() }

// Client reports whether the agent's spec describes a client node.
func (n Node) Client() bool { return n.Status.Spec.IsClient() }

// Waiting returns what a server waits for before it is a full member, or the empty string.
func (n Node) Waiting() string {
	for _, p := range n.Partitions() {
		if p.Waiting != "" {
			return p.Waiting
		}
	}
	return ""
}

// leads reports whether the node's engine claims to lead the partition.
func (n Node) leads(partition string) bool {
	p, ok := n.Partition(partition)
	return ok && n.EngineRunning() && p.State == "Leader"
}

// OnSecondary returns the paths of the node's stores whose log writes to its side disk.
func (n Node) OnSecondary() []string {
	return n.stores(func(s *api.Store) bool { return s.Failover.Verdict().State == api.LogFailedOver })
}

// Stalled returns the paths of the node's stores whose data disk fails, or has hung for longer than a busy machine explains.
func (n Node) Stalled() []string { return n.stores(health.LastingStall) }

// FailingBack returns the paths of the node's stores whose data disk responds again, and is catching up with the log.
func (n Node) FailingBack() []string { return n.stores(health.CatchingUp) }

func (n Node) stores(matches func(*api.Store) bool) []string {
	paths := []string{}
	if n.Status.Engine.Stores != nil {
		for _, s := range n.Status.Engine.Stores.Stores {
			if matches(&s) {
				paths = append(paths, s.Path)
			}
		}
	}
	return paths
}

// Nodes are the nodes of a cluster by name.
type Nodes map[string]Node

// Agents fetches the status of the named nodes, waiting at most AgentTimeout for each.
func Agents(ctx context.Context, p platform.Platform, names []string) Nodes {
	nodes := Nodes{}
	for name, a := range queryAll(ctx, p, names, AgentTimeout, (*agentapi.Client).Status) {
		nodes[name] = Node{Name: name, Err: a.err, Status: a.answer}
	}
	return nodes
}

// Pending holds each agent's pending operations, by node.
type Pending map[string]agentapi.Pending

// Pendings fetches the pending operations of the named nodes, waiting at most PendingTimeout for each. Nodes whose
// request fails are omitted.
func Pendings(ctx context.Context, p platform.Platform, names []string) Pending {
	all := Pending{}
	for name, a := range queryAll(ctx, p, names, PendingTimeout, (*agentapi.Client).Pending) {
		if a.err == nil {
			all[name] = a.answer
		}
	}
	return all
}

// DryRuns sends each node its spec as a dry run, waiting at most PendingTimeout for each. would holds the resulting
// operations and problems, and refused holds the errors of agents that rejected their spec. Unreachable nodes are in
// neither.
func DryRuns(ctx context.Context, p platform.Platform, specs map[string]*agentapi.Spec, secrets agentapi.Secrets) (would Pending, refused map[string]error) {
	would, refused = Pending{}, map[string]error{}
	question := func(name string) func(*agentapi.Client, context.Context) (agentapi.SpecResult, error) {
		return func(c *agentapi.Client, ctx context.Context) (agentapi.SpecResult, error) {
			return c.DryRun(ctx, specs[name], secrets)
		}
	}
	for name, a := range queryEach(ctx, p, slices.Sorted(maps.Keys(specs)), PendingTimeout, question) {
		if _, ok := errors.AsType[*problem.Cause](a.err); ok {
			refused[name] = a.err
		} else if a.err == nil {
			would[name] = agentapi.Pending{Operations: a.answer.Operations, Problems: a.answer.Problems}
		}
	}
	return would, refused
}

type answer[T any] struct {
	answer T
	err    error
}

// queryAll sends the same request to the agents of the named nodes concurrently, with a timeout for each.
func queryAll[T any](ctx context.Context, p platform.Platform, names []string, bound time.Duration, question func(*agentapi.Client, context.Context) (T, error)) map[string]answer[T] {
	return queryEach(ctx, p, names, bound, func(string) func(*agentapi.Client, context.Context) (T, error) { return question })
}

func queryEach[T any](ctx context.Context, p platform.Platform, names []string, bound time.Duration, question func(name string) func(*agentapi.Client, context.Context) (T, error)) map[string]answer[T] {
	var (
		wg      sync.WaitGroup
		slots   = make(chan struct{}, parallel) // semaphore
		answers = make([]answer[T], len(names))
	)
	for i, name := range names {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			node := p.Node(name)
			defer platform.Reserve(ctx, node)()
			ctx, cancel := context.WithTimeout(ctx, bound)
			defer cancel()
			answers[i].answer, answers[i].err = question(name)(node.Agent(), ctx)
		})
	}
	wg.Wait()
	all := make(map[string]answer[T], len(names))
	for i, name := range names {
		all[name] = answers[i]
	}
	return all
}

// Names returns the node names, sorted.
func (ns Nodes) Names() []string { return slices.Sorted(maps.Keys(ns)) }

// Leader returns the node that leads the default partition in the highest term, or "" if no node claims to lead it.
func (ns Nodes) Leader() string { return ns.LeaderOf(health.DefaultPartition) }

// LeaderOf is like [Nodes.Leader] for the given partition.
func (ns Nodes) LeaderOf(partition string) string {
	leader, term := "", uint64(0)
	for _, name := range ns.Names() {
		if p, ok := ns[name].Partition(partition); ok && ns[name].leads(partition) && (leader == "" || p.Term > term) {
			leader, term = name, p.Term
		}
	}
	return leader
}

// Partitions returns the sorted names of all partitions that any engine reports. The default partition is always
// included.
func (ns Nodes) Partitions() []string {
	names := []string{health.DefaultPartition}
	for _, n := range ns {
		for _, p := range n.Partitions() {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Keys returns the number of keys in all partitions.
func (ns Nodes) Keys() int64 {
	all := int64(0)
	for _, name := range ns.Partitions() {
		most := int64(0) // a lagging node may report fewer
		for _, n := range ns {
			if p, ok := n.Partition(name); ok {
				most = max(most, p.Keys)
			}
		}
		all += most
	}
	return all
}

// EngineError reports an engine that exits every time it is started.
type EngineError struct{ Node, LastExit string }

func (e *EngineError) Error() string {
	return fmt.Sprintf("node %s: the engine does not stay up: %s", e.Node, exitReason(e.LastExit))
}

// exitReason returns the engine's own error from the description of its exit, or else the whole description.
func exitReason(lastExit string) string {
	if lastExit == "" {
		return "it reported no error; see the engine's log on the node"
	}
	_, own, ok := strings.CutLast(lastExit, "\nError: ")
	if !ok {
		return lastExit
	}
	reason, _, _ := strings.Cut(own, "\nSee the log above.") // the user does not see that log
	return strings.TrimSpace(reason)
}
