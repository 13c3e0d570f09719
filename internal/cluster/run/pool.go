// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/claim"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Servers is the cluster of a pool, as just observed.
type Servers struct {
	plan.Parent

	Platform platform.Platform
	Nodes    observe.Nodes
	// source is the server that describes the cluster and signs certificates: the leader, if its agent responds.
	source string
}

// ServersOf returns the cluster that the nodes form. It fails unless a server's agent has responded.
func ServersOf(p platform.Platform, nodes observe.Nodes) (Servers, error) {
	for _, name := range slices.Concat([]string{nodes.Leader()}, nodes.Health().Ready, nodes.Names()) {
		if s := nodes[name].Status.Spec; s != nil && !s.IsClient() {
			return Servers{Parent: plan.ParentOf(nodes, name), Platform: p, Nodes: nodes, source: name}, nil
		}
	}
	return Servers{}, problem.NoAnswer("no server's agent responds")
}

// binary returns the path of the servers' binary: local, or a verified copy.
func (s Servers) binary(ctx context.Context, local string) (string, error) {
	if s.Build.Sum == "" {
		return "", &problem.Cause{What: "the pool's binary is not known", Why: "no majority of the servers reports the same one", Next: "Apply the cluster first."}
	}
	from := Binaries{Local: local, Platform: s.Platform, Installed: plan.Installed{Servers: map[string]plan.Build{}}}
	for _, server := range s.Servers {
		from.Installed.Servers[server.Name] = s.Build
	}
	return from.obtain(ctx, s.Build.Sum)
}

// ObservePool observes the machines and agents of the pool d.
func ObservePool(ctx context.Context, p platform.Platform, id string, d spec.Cluster) (seen plan.Observation) {
	seen.Machines, seen.MachinesErr = p.Observe(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { seen.Pending = observe.Pendings(ctx, p, d.Names()) })
	wg.Go(func() { ObservePlatform(ctx, p, d.Platform(id, "", nil), &seen) })
	seen.Nodes = observe.Settled(ctx, p, d.Names())
	wg.Wait()
	return seen
}

// Pool converges a pool of client nodes. Each node gets an Apply of its own, so that it fails alone. The fields that Apply has
// too mean the same.
type Pool struct {
	Platform platform.Platform
	// Dedicated returns a platform for the work on one machine, and a function that releases it.
	Dedicated func(spec.Cluster) (platform.Platform, func(), error)
	Servers   Servers
	ID        string
	Want      spec.Cluster
	Plan      plan.Operations
	// Binary is the path of a local binary, which is used if it equals that of the servers. It may be empty.
	Binary       string
	Secrets      agentapi.Secrets
	Certificates map[string]agentapi.KeyPair
	Step         func(format string, args ...any)
	Notices      []problem.Error
	// Adopts is set for a new resource. Prepare then gives Want a claim that is later than those of the nodes.
	Adopts bool
	// Confirmed names the nodes whose agents named this pool when they last responded.
	Confirmed []string
	// LastClaim is the latest claim among the nodes when one last responded.
	LastClaim time.Time
	// Unfinished is set by Converge to the nodes that have failed, or were postponed or not started.
	Unfinished []string

	seen    plan.Observation
	sources sources
	// needed are the operations that follow from seen.
	needed plan.Operations
	// obstacles has the reasons why the platform cannot provide a node.
	obstacles map[string]error
}

// Prepare observes the pool, and returns why it cannot be converged. It changes nothing.
func (p *Pool) Prepare(ctx context.Context) error {
	if p.Servers.Nodes.Health().Leaders[health.DefaultPartition] == "" {
		return &problem.Cause{What: "the health of client nodes cannot be checked", Err: errNoLeader, Next: "Apply the cluster first."}
	}
	if p.Servers.Nodes[p.Servers.source].Status.Agent.Support().TooOld() {
		return &problem.Cause{What: "the pool cannot follow its cluster", Err: plan.ErrBinaryTooOld, Next: "Upgrade the cluster first."}
	}
	if refused := plan.CheckSteps(p.Servers.Nodes[p.Servers.source].Status.Agent.Support(), p.Want); refused != nil {
		return refused
	}
	p.seen = ObservePool(ctx, p.Platform, p.ID, p.Want)
	if refused := plan.CheckEngines(p.Want.Location, p.seen.Nodes); refused != nil {
		return refused
	}
	if p.Adopts {
		p.Want.Pool.Claim = claim.After(plan.LatestClaim(p.Want.Pool.Name, p.seen.Nodes))
	}
	if p.Ceded(p.seen.Nodes) {
		return plan.PoolAdopted(p.Want.Pool.Name)
	}
	all, err := owners(ctx, p.Platform, p.ID, p.seen)
	if err != nil {
		return err
	}
	if conflict := p.Servers.Conflict(p.Want, all); conflict != nil {
		return conflict
	}
	if err := p.checkAccount(ctx); err != nil {
		return err
	}
	p.obstacles, err = plan.ErrorsByNode(p.seen.PlatformErrs)
	if err := errors.Join(err, p.seen.Unanswered); err != nil {
		return err
	}
	zones, err := platform.PlacesOf(ctx, p.Platform, p.Want.Platform(p.ID, "", nil)) // nodes that are placed alone would share a zone
	if err != nil {
		return err
	}
	p.Want = p.Want.WithZones(zones)
	p.needed = plan.For(p.ID, p.Want, p.Want, p.Servers.Baseline(plan.Baseline{}, p.ID, p.Want, p.seen))
	return nil
}

// Converge works on the nodes that need it, and fails if more of them fail than the pool tolerates. Prepare must have succeeded.
func (p *Pool) Converge(ctx context.Context) (err error) {
	if p.sources, err = openSources(ctx, p.Want, p.Plan); err != nil {
		p.Unfinished = p.Want.Names()
		return err
	}
	binary := sync.OnceValues(func() (string, error) { return p.Servers.binary(ctx, p.Binary) })
	keepConnections(p.Platform, p.Want.Pool.BatchSize+len(p.Servers.Nodes)) // the nodes of a batch are polled, and renew their leases
	p.reconnect(ctx)
	failed, untouched := p.schedule().run(ctx, func(ctx context.Context, name string) error {
		p.Step("node %s: started", name)
		err := p.convergeNode(ctx, name, binary)
		if err != nil {
			p.Step("node %s: failed", name)
			return err
		}
		p.Step("node %s: finished", name)
		return nil
	})
	p.narrow(ctx)
	p.Unfinished = slices.Concat(p.Unfinished, slices.Sorted(maps.Keys(failed)), untouched)
	if len(failed) == 0 || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		prefix := "node " + name + ": "
		lines = append(lines, prefix+strings.TrimPrefix(failed[name].Error(), prefix))
	}
	if len(failed) <= p.Want.Pool.MaxFailures {
		p.Notices = append(p.Notices, problem.Error{What: "Nodes of the pool have failed", Why: strings.Join(lines, "\n"),
			Next: "max_failures tolerates them. The next apply tries again."})
		return nil
	}
	if len(untouched) > 0 {
		lines = append(lines, "The rollout stopped before "+plural.Count(len(untouched), "node")+".")
	}
	return &problem.Error{What: "Too many nodes of the pool have failed", Why: strings.Join(lines, "\n"),
		Next: "Fix the cause, remove these nodes, or raise max_failures. Completed steps are kept, and the next apply resumes from here."}
}

// reconnect lets all nodes that respond follow the cluster and record the pool and its claim, even those that the rollout will not reach.
// It disturbs none.
func (p *Pool) reconnect(ctx context.Context) {
	members := plan.Owners{}.With(p.ID, p.seen.Nodes)
	behind := slices.DeleteFunc(slices.Sorted(maps.Keys(members)), func(name string) bool {
		st := p.seen.Nodes[name].Status
		return members[name].Pool != "" && spec.ClaimOf(st.Spec).Equal(p.Want.Pool.Claim) && !p.Servers.Disconnects(st)
	})
	failed, _ := window{size: p.Want.Pool.BatchSize, undisturbed: behind}.run(ctx, p.reconnectNode)
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		p.Step("node %s: it follows the cluster only in its turn: %v", name, failed[name])
	}
}

// disturbs reports whether the work on a node may interrupt its engine, or the applications on its machine.
func (p *Pool) disturbs(name string, work plan.Operations) bool {
	n := p.seen.Nodes[name]
	_, exists := p.seen.Machines[name]
	starts := slices.ContainsFunc(p.seen.Platform[name], func(s platform.Step) bool { return s.Impact == platform.Starts })
	if !n.Reachable() && (starts || (!exists && p.seen.MachinesErr == nil)) { // the machine is down
		return false
	}
	return slices.ContainsFunc(work, func(o plan.Operation) bool {
		onMachine := o.Effect == plan.EffectStop || o.Effect == plan.EffectReplace || o.Effect == plan.EffectProvision
		mayProvision := o.Kind == plan.KindStartAgent && len(p.Want.Provision) > 0
		return onMachine || mayProvision || (o.Effect != "" && n.EngineRunning())
	})
}

// schedule sorts the nodes that have work by its effect. It postpones those that need more than the plan has shown.
func (p *Pool) schedule() window {
	w := window{size: p.Want.Pool.BatchSize, maxFailures: p.Want.Pool.MaxFailures}
	ready := p.seen.Nodes.Health().Ready
	var postponed plan.Operations
	for _, name := range p.Want.Names() {
		approved := p.approved(name)
		work := append(onNode(p.needed, name), approved.Of(plan.KindProvision)...) // no observation shows a changed secret
		unapproved := approved.Exceeding(work)
		unwell := !slices.Contains(ready, name) || len(plan.UnfinishedSteps(p.seen.Nodes[name].Status)) > 0
		disturbs := p.disturbs(name, work)
		switch {
		case p.obstacles[name] != nil: // it fails without a change
			w.down = append(w.down, name)
		case len(unapproved) > 0:
			postponed = append(postponed, unapproved...)
			p.Unfinished = append(p.Unfinished, name)
		case unwell && disturbs:
			w.ailing = append(w.ailing, name)
		case unwell:
			w.down = append(w.down, name)
		case disturbs:
			w.disturbed = append(w.disturbed, name)
		case len(work) > 0:
			w.undisturbed = append(w.undisturbed, name)
		}
	}
	if len(postponed) > 0 {
		notice := plan.Stale(postponed...)
		notice.What = "Nodes of the pool were left unchanged"
		p.Notices = append(p.Notices, *notice)
	}
	return w
}

// approved returns what the plan allows on a node. Its creation allows anything, unless the node turns out to exist.
func (p *Pool) approved(name string) plan.Operations {
	ops := onNode(p.Plan, name)
	_, exists := p.seen.Machines[name]
	switch {
	case !exists || len(ops.Of(plan.KindCreate)) == 0:
		return ops
	case p.seen.Nodes[name].EngineRunning():
		return nil
	}
	return plan.Operations{{Kind: plan.KindStartAgent, Node: name}}
}

func onNode(ops plan.Operations, name string) plan.Operations {
	return ops.Where(func(o plan.Operation) bool { return o.Node == name })
}

// Remove removes the named nodes, except those that may have another owner. from reaches their machines. It
// needs no server, so that the pool of a broken cluster can be destroyed.
func (p *Pool) Remove(ctx context.Context, from platform.Platform, names []string) error {
	nodes, err := p.removable(ctx, from, names)
	if err != nil {
		return err
	}
	failed, _ := window{size: p.Want.Pool.BatchSize, undisturbed: nodes.Names()}.run(ctx, func(ctx context.Context, name string) error {
		return p.removeNode(ctx, from, name)
	})
	p.narrow(ctx)
	errs := []error{context.Cause(ctx)}
	for _, name := range slices.Sorted(maps.Keys(failed)) {
		switch err := failed[name]; {
		case errors.Is(err, platform.ErrOtherPool):
			p.Notices = append(p.Notices, keptForPool(err))
		case p.Want.Location.Machines != nil && errors.Is(err, problem.ErrNoAnswer), errors.Is(err, platform.ErrNotErased): // that may be permanent
			p.Notices = append(p.Notices, plan.NotErased(p.ID, name, false, err))
		default:
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// removeNode checks the owner again, because another pool of the same apply may have created the node by now.
func (p *Pool) removeNode(ctx context.Context, from platform.Platform, name string) error {
	ctx, cancel := context.WithTimeout(ctx, p.Want.Pool.NodeTimeout)
	defer cancel()
	p.Step("%s", plan.Leaves(name, true))
	w := &Apply{Platform: p.Servers.Platform, Leaving: Leaving{From: from}, Step: p.Step}
	s := observe.Agents(ctx, from, []string{name})[name].Status.Spec
	if s != nil && (s.Cluster.ID != p.ID || s.Node != name) { // a mistyped address may be that of another node
		return from.Remove(ctx, p.ID, p.Want.Pool.Name, name, w.report)
	}
	if err := platform.CheckPool(name, spec.PoolOf(s), p.Want.Pool.Name); err != nil {
		return err
	}
	if spec.ClaimOf(s).After(p.Want.Pool.Claim) { // since Remove has checked it
		return plan.PoolAdopted(p.Want.Pool.Name)
	}
	if s != nil {
		w.stopClient(ctx, name)
	}
	err := from.Remove(ctx, p.ID, p.Want.Pool.Name, name, w.report)
	if !errors.Is(err, platform.ErrOtherPool) {
		w.forget(ctx, name, p.Servers.Nodes)
	}
	return err
}
