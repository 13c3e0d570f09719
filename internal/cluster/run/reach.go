// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// This file decides which nodes an apply works on. It skips a member that was down before it changed anything, and that the
// platform cannot bring back, while the others are a quorum. A node that fails later is never skipped, because the apply
// may have broken it. A client node is also skipped if its engine was not serving, and cannot be repaired.

// membership is the state of the cluster's members at the start of an apply, updated as nodes join and leave.
type membership struct {
	// listed has the nodes in the servers' specs.
	listed map[string]agentapi.Server
	// silent are the nodes whose agents did not respond.
	silent []string
	// brokenClients are the client nodes that did not serve.
	brokenClients []string
	// joining are the nodes that the leader does not list yet. No health check can wait for them.
	joining []string
	// left are the nodes that this apply has removed.
	left      []string
	hadLeader bool
	// leaverDown is set if a voter that is to be removed was down. No machine can be stopped until it has left.
	leaverDown bool
	// lastTransfer is when the apply last tried to take a leadership from an unavailable node.
	lastTransfer time.Time

	mu sync.Mutex // the lease is renewed concurrently
	// unavailable has the reason for each node that is not contacted any more.
	unavailable map[string]error
}

func (m *membership) whyUnavailable(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.unavailable[name]
}

func (m *membership) setUnavailable(name string, why error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unavailable == nil {
		m.unavailable = map[string]error{}
	}
	m.unavailable[name] = why
}

// survey observes the members of an existing cluster before anything is changed.
func (w *Apply) survey(ctx context.Context) {
	if w.First || w.Adopted {
		return
	}
	m := &w.members
	nodes := observe.Agents(ctx, w.cluster(), w.withLeaving().Names())
	m.listed = map[string]agentapi.Server{}
	for _, name := range nodes.Names() {
		if !nodes[name].Client() {
			maps.Copy(m.listed, listedIn(nodes[name].Status.Spec))
		}
	}
	admitted := m.listed
	if leader := nodes.Leader(); leader != "" {
		m.hadLeader = true
		admitted = listedIn(nodes[leader].Status.Spec)
		maps.Copy(m.listed, admitted) // a node that was skipped has an outdated spec
		// A server requests its own demotion, so a dead one keeps its vote whatever the specs say.
		voters, _ := w.raftVoters(ctx, nodes) // the specs are the next best source
		for name, s := range m.listed {
			s.Voter = s.Voter || slices.Contains(voters, name)
			m.listed[name] = s
		}
	}
	ready := nodes.Health().Ready
	for _, name := range nodes.Names() {
		if _, member := m.listed[name]; member && w.Want.Nodes[name].Client && !slices.Contains(ready, name) {
			m.brokenClients = append(m.brokenClients, name)
		}
		if !nodes[name].Reachable() {
			m.silent = append(m.silent, name)
		}
		if _, ok := admitted[name]; !ok && (len(admitted) > 0 || !w.Known[name]) {
			m.joining = append(m.joining, name)
		}
	}
	for _, n := range plan.Nodes(w.withLeaving(), nodes) {
		if slices.Contains(w.leaving(), n.Name) {
			m.leaverDown = m.leaverDown || (n.Voter && n.Down())
			m.setUnavailable(n.Name, nodes[n.Name].Err) // no platform repairs a node that leaves
		}
	}
}

// stillSilent reports whether the agent of a node responded neither at the start of the apply nor now. The apply may have made
// it reachable meanwhile, for example by a firewall rule.
func (w *Apply) stillSilent(ctx context.Context, name string) bool {
	return slices.Contains(w.members.silent, name) && !observe.Agents(ctx, w.cluster(), []string{name})[name].Reachable()
}

// listedIn returns the servers and client nodes of a spec, which may be nil.
func listedIn(s *agentapi.Spec) map[string]agentapi.Server {
	if s == nil {
		return nil
	}
	all := map[string]agentapi.Server{}
	for _, server := range s.Servers {
		all[server.Name] = server
	}
	for _, c := range s.Clients {
		all[c.Name] = agentapi.Server{Name: c.Name, Address: c.Address}
	}
	return all
}

// onAvailable calls the platform, and calls it again without the unavailable nodes that the apply can do without.
func (w *Apply) onAvailable(ctx context.Context, call func(platform.Cluster) error) error {
	for {
		err := call(w.request())
		if err == nil {
			return w.lease.confirm(ctx) // the platform may have started agents
		}
		down := map[string]error{}
		for _, failure := range platform.NodeFailures(err) {
			if IsUnreachable(failure) || errors.Is(failure, platform.ErrUnavailable) {
				down[failure.FailedNode()] = failure
			}
		}
		names := slices.Sorted(maps.Keys(down))
		if ctx.Err() != nil || len(names) == 0 || !w.maySkip(names) {
			return err
		}
		for _, name := range names {
			w.Step("node %s: its machine is unavailable; continue without it", name)
			w.members.setUnavailable(name, down[name])
		}
	}
}

// skipBroken makes the apply do without a failing client node that was already broken, and reports whether it did.
func (w *Apply) skipBroken(name string, why error) bool {
	if w.Restore || !slices.Contains(w.members.brokenClients, name) || slices.Contains(w.Required, name) {
		return false
	}
	w.Step("node %s: it cannot be repaired; continue without it", name)
	w.members.setUnavailable(name, why)
	return true
}

// maySkip reports whether the apply can also do without the named nodes.
func (w *Apply) maySkip(names []string) bool {
	m := &w.members
	for _, name := range names {
		_, member := m.listed[name]
		wasDown := slices.Contains(m.silent, name) && m.whyUnavailable(name) == nil
		if w.Restore || !member || !w.Known[name] || !wasDown || slices.Contains(w.Required, name) {
			return false
		}
	}
	return w.expectsQuorum(names)
}

// expectsQuorum reports whether the cluster can have a leader without the unavailable nodes and the named ones. A leader
// is proof, because it may have demoted voters that the specs still list.
func (w *Apply) expectsQuorum(without []string) bool {
	voters, down := 0, 0
	for name, s := range w.members.listed {
		if !s.Voter {
			continue
		}
		voters++
		if slices.Contains(without, name) || w.members.whyUnavailable(name) != nil {
			down++
		}
	}
	return w.members.hadLeader || down == 0 || plan.KeepsQuorum(voters, down)
}

// Skipped returns the configured nodes that the apply has done without, each with the reason.
func (w *Apply) Skipped() map[string]error {
	all := map[string]error{}
	for name := range w.Want.Nodes {
		if why := w.members.whyUnavailable(name); why != nil {
			all[name] = why
		}
	}
	return all
}

// withoutPlatformDone returns the plan without the steps that a cloud has completed for skipped nodes. It can label or resize
// a machine that does not respond.
func (w *Apply) withoutPlatformDone(ctx context.Context) plan.Operations {
	if w.Want.Cloud == nil || len(w.Skipped()) == 0 {
		return w.Plan
	}
	pending, err := platform.PendingOf(ctx, w.Platform, w.Want.Platform(w.ID, w.Binary, w.Known))
	return w.Plan.Where(func(o plan.Operation) bool {
		return err != nil || o.Kind != plan.KindPlatform || len(pending[o.Node]) > 0
	})
}

// Left returns the nodes that the apply has removed.
func (w *Apply) Left() []string { return w.members.left }

// active returns the sorted names of the configured nodes that the apply works on.
func (w *Apply) active() []string {
	return slices.DeleteFunc(w.Want.Names(), func(name string) bool { return w.members.whyUnavailable(name) != nil })
}

// inactive returns the members that the apply does not converge, because they are skipped or leaving.
func (w *Apply) inactive() []string {
	return append(slices.Sorted(maps.Keys(w.Skipped())), w.leaving()...)
}

// leaving returns the nodes that have yet to be removed.
func (w *Apply) leaving() []string {
	return slices.DeleteFunc(w.Plan.Of(plan.KindLeave).Nodes(), func(name string) bool { return slices.Contains(w.members.left, name) })
}

// withLeaving returns the configuration with the nodes that have yet to be removed. Skipped nodes keep their votes.
func (w *Apply) withLeaving() spec.Cluster {
	d := w.Want
	d.Nodes = maps.Clone(d.Nodes)
	for _, name := range w.leaving() {
		listed, known := w.members.listed[name]
		client := slices.Contains(w.Leaving.Clients, name)
		d.Nodes[name] = spec.Node{Client: client, Voter: listed.Voter || (!known && !client)}
	}
	for name := range w.Skipped() {
		n := d.Nodes[name]
		n.Voter = w.members.listed[name].Voter
		d.Nodes[name] = n
	}
	return d
}

// nodeSpec returns the spec of a node. It keeps listing the inactive members, at the addresses that they had.
func (w *Apply) nodeSpec(name string, machines map[string]platform.Machine) (*agentapi.Spec, bool) {
	d := w.withLeaving()
	machines = maps.Clone(machines)
	for _, other := range w.inactive() {
		host, _, err := net.SplitHostPort(w.members.listed[other].Address)
		if err != nil { // it leaves before it has joined
			delete(d.Nodes, other)
			continue
		}
		machines[other] = platform.Machine{Name: other, Address: host}
	}
	return d.NodeSpec(w.ID, name, machines)
}

// unlessSkipped returns a gate that fails without waiting if only the return of a skipped node could open it.
func (w *Apply) unlessSkipped(decide func([]plan.Node, string) string, name string) step.HealthGate {
	return func(ctx context.Context) (string, error) {
		nodes, err := w.Observe(ctx)
		if err != nil {
			return "", err
		}
		why := decide(nodes, name)
		skipped := w.Skipped()
		others := slices.DeleteFunc(nodes, func(n plan.Node) bool { return skipped[n.Name] != nil })
		if why != "" && decide(others, name) == "" {
			return "", &problem.Cause{What: "other servers are unavailable", Why: why, Next: plan.SkippedAdvice}
		}
		return why, nil
	}
}

// cluster returns the platform through which the apply contacts nodes. It also reaches those that leave, and fails
// immediately for unavailable ones, so that they cost no further timeout.
func (w *Apply) cluster() platform.Platform { return router{w.Platform, w} }

type router struct {
	platform.Platform
	apply *Apply
}

func (r router) Node(name string) platform.Communicator {
	_, stays := r.apply.Want.Nodes[name]
	switch {
	case r.apply.members.whyUnavailable(name) != nil:
		return unavailableNode{}
	case !stays && r.apply.Leaving.From != nil:
		return r.apply.Leaving.From.Node(name)
	}
	return r.Platform.Node(name)
}

type unavailableNode struct{}

func (unavailableNode) Agent() *agentapi.Client {
	return agentapi.NewClientWithDialer(func(context.Context) (net.Conn, error) { return nil, platform.ErrUnavailable })
}

func (unavailableNode) DialContext(context.Context, string, string) (net.Conn, error) {
	return nil, platform.ErrUnavailable
}
