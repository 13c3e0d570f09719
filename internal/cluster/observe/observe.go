// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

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
)

// DefaultPartition is the partition that every cluster has.
const DefaultPartition = health.DefaultPartition

const (
	// AgentTimeout bounds the wait for one agent's answer: over SSH that takes a command
	// on the machine. A connection that has to be made first is the platform's matter,
	// which every caller asks for its machines before.
	AgentTimeout = 20 * time.Second
	// PendingTimeout bounds the wait for an agent that looks at disks and files.
	PendingTimeout = 30 * time.Second
	// parallel is how many agents are queried concurrently. Agents that time out should do so together.
	parallel = 64
)

// Node is one node as it was seen.
type Node struct {
	Name string
	// Err is why the agent gave no status; Status is empty then.
	Err    error
	Status agentapi.Status
}

// Reachable tells whether the agent answered.
func (n Node) Reachable() bool { return n.Err == nil }

// EngineRunning tells whether the agent answered and its engine serves.
func (n Node) EngineRunning() bool {
	return n.Reachable() && n.Status.Engine.State == agentapi.EngineRunning
}

// Partition is the named partition as the node's engine sees it.
func (n Node) Partition(name string) (api.Partition, bool) {
	for _, p := range n.Partitions() {
		if p.Name == name {
			return p, true
		}
	}
	return api.Partition{}, false
}

// Partitions are all partitions as the node's engine sees them.
func (n Node) Partitions() []api.Partition { return n.Status.Engine.Stores.Partitions() }

// Client tells whether the node is no server, as its agent has it.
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

// leads tells whether the node's engine says that it leads the named partition.
func (n Node) leads(partition string) bool {
	p, ok := n.Partition(partition)
	return ok && n.EngineRunning() && p.State == "Leader"
}

// OnSecondary returns the paths of the node's stores whose log writes to its side disk.
func (n Node) OnSecondary() []string {
	return n.stores(func(log *api.Failover) bool { return log.Verdict().State == api.LogFailedOver })
}

// stallTime is how long a data disk may be unresponsive merely because its machine is busy.
const stallTime = 5 * time.Second

// Stalled returns the paths of the node's stores whose data disk hangs or fails now.
func (n Node) Stalled() []string {
	return n.stores(func(log *api.Failover) bool { return log.PrimaryError != "" || log.Verdict().Hung >= stallTime })
}

// FailingBack returns the paths of the node's stores whose log writes to its side disk although the data disk responds.
func (n Node) FailingBack() []string {
	return n.stores(func(log *api.Failover) bool {
		v := log.Verdict()
		return v.State == api.LogFailedOver && v.Hung == 0 && log.PrimaryError == ""
	})
}

func (n Node) stores(matches func(*api.Failover) bool) []string {
	paths := []string{}
	if n.Status.Engine.Stores != nil {
		for _, s := range n.Status.Engine.Stores.Stores {
			if matches(&s.Failover) {
				paths = append(paths, s.Path)
			}
		}
	}
	return paths
}

// Nodes are the nodes of a cluster by name.
type Nodes map[string]Node

// Agents asks the agents of the named nodes, each AgentTimeout at most.
func Agents(ctx context.Context, p platform.Platform, names []string) Nodes {
	nodes := Nodes{}
	for name, a := range ask(ctx, p, names, AgentTimeout, (*agentapi.Client).Status) {
		nodes[name] = Node{Name: name, Err: a.err, Status: a.answer}
	}
	return nodes
}

// Pending are what the agents of a cluster would do for the specs that they have.
type Pending map[string]agentapi.Pending

// Pendings asks the agents of the named nodes what they would do, each PendingTimeout
// at most. Those that do not tell are not in it.
func Pendings(ctx context.Context, p platform.Platform, names []string) Pending {
	all := Pending{}
	for name, a := range ask(ctx, p, names, PendingTimeout, (*agentapi.Client).Pending) {
		if a.err == nil {
			all[name] = a.answer
		}
	}
	return all
}

// DryRuns asks the agents of the specs' nodes what they would do for them, each
// PendingTimeout at most, and what would keep them from it. Those that do not answer are
// not in it; refused are the refusals.
func DryRuns(ctx context.Context, p platform.Platform, specs map[string]*agentapi.Spec, secrets agentapi.Secrets) (would Pending, refused map[string]error) {
	would, refused = Pending{}, map[string]error{}
	question := func(name string) func(*agentapi.Client, context.Context) (agentapi.SpecResult, error) {
		return func(c *agentapi.Client, ctx context.Context) (agentapi.SpecResult, error) {
			return c.DryRun(ctx, specs[name], secrets)
		}
	}
	for name, a := range askEach(ctx, p, slices.Sorted(maps.Keys(specs)), PendingTimeout, question) {
		if _, ok := errors.AsType[*agentapi.Error](a.err); ok {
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

// ask asks the agents of the named nodes the same, at once, each for bound at most.
func ask[T any](ctx context.Context, p platform.Platform, names []string, bound time.Duration, question func(*agentapi.Client, context.Context) (T, error)) map[string]answer[T] {
	return askEach(ctx, p, names, bound, func(string) func(*agentapi.Client, context.Context) (T, error) { return question })
}

func askEach[T any](ctx context.Context, p platform.Platform, names []string, bound time.Duration, question func(name string) func(*agentapi.Client, context.Context) (T, error)) map[string]answer[T] {
	var (
		wg      sync.WaitGroup
		slots   = make(chan struct{}, parallel) // holds one value per agent being asked
		answers = make([]answer[T], len(names))
	)
	for i, name := range names {
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, bound)
			defer cancel()
			answers[i].answer, answers[i].err = question(name)(p.Node(name).Agent(), ctx)
		})
	}
	wg.Wait()
	all := make(map[string]answer[T], len(names))
	for i, name := range names {
		all[name] = answers[i]
	}
	return all
}

// Names are the nodes' names in order.
func (ns Nodes) Names() []string { return slices.Sorted(maps.Keys(ns)) }

// Leader names the node that leads the default partition in the newest term,
// empty where none says so.
func (ns Nodes) Leader() string { return ns.LeaderOf(DefaultPartition) }

// LeaderOf is Leader of any partition.
func (ns Nodes) LeaderOf(partition string) string {
	leader, term := "", uint64(0)
	for _, name := range ns.Names() {
		if p, ok := ns[name].Partition(partition); ok && ns[name].leads(partition) && (leader == "" || p.Term > term) {
			leader, term = name, p.Term
		}
	}
	return leader
}

// Partitions names every partition that an engine tells of, in order; the
// default one is always among them.
func (ns Nodes) Partitions() []string {
	names := []string{DefaultPartition}
	for _, n := range ns {
		for _, p := range n.Partitions() {
			names = append(names, p.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Keys are how many keys the cluster holds, of all partitions.
func (ns Nodes) Keys() int64 {
	all := int64(0)
	for _, name := range ns.Partitions() {
		most := int64(0) // a node that is behind may know of fewer
		for _, n := range ns {
			if p, ok := n.Partition(name); ok {
				most = max(most, p.Keys)
			}
		}
		all += most
	}
	return all
}

// EngineError says that an engine ends by itself each time it is started.
type EngineError struct{ Node, LastExit string }

func (e *EngineError) Error() string {
	return fmt.Sprintf("node %s: the engine does not stay up: %s", e.Node, exitReason(e.LastExit))
}

// exitReason returns the engine's own error from the description of its exit, or else the whole description.
func exitReason(lastExit string) string {
	if lastExit == "" {
		return "it reported no error; see the engine's log on the node"
	}
	const own = "\nError: "
	i := strings.LastIndex(lastExit, own)
	if i < 0 {
		return lastExit
	}
	reason, _, _ := strings.Cut(lastExit[i+len(own):], "\nSee the log above.") // the reader has no log above
	return strings.TrimSpace(reason)
}
