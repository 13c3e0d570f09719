// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Servers is the membership of the partition.
type Servers interface {
	// LastKnown returns the servers as this server last saw them, and a channel that is closed when they change. Their
	// index is 0 until a leader has reported them.
	LastKnown() (contract.Members, <-chan struct{})
	// Others returns the other servers that the cluster expects, even if they are not members now.
	Others() []contract.Server
}

// Options configure a registrar.
type Options struct {
	Datacenter string
	Servers    Servers
	// Gossip returns the node's gossip pool, or nil.
	Gossip func() *gossip.Pool
	Logger hclog.Logger
}

// A Registrar registers the cluster's nodes in the catalog of a partition, on the leader.
type Registrar struct {
	replica feature.Replica
	opts    Options

	missing map[string]time.Time // since when a node of the catalog has had no server; for run only
}

// registrarTick is the interval at which the leader checks the servers, the catalog's changes and its deadlines.
const registrarTick = time.Second

// NewRegistrar returns the registrar of a replica. The caller must install its Hooks.
func NewRegistrar(r feature.Replica, o Options) *Registrar {
	return &Registrar{replica: r, opts: o}
}

// Hooks returns the hooks to install in the replica.
func (r *Registrar) Hooks() feature.Hooks { return feature.Hooks{Lead: r.run} }

// run reconciles the catalog for one term.
func (r *Registrar) run(ctx context.Context, l feature.Leader) {
	tick := time.NewTimer(alignedtick.Until(registrarTick))
	defer tick.Stop()
	nodes := newReconciler(r.opts.Datacenter)
	for ticked := true; ; {
		var pool gossipMembers
		var gossiped <-chan struct{}
		if p := r.opts.Gossip(); p != nil {
			pool, gossiped = p, p.Changed()
		}
		var resume <-chan time.Time
		members, changed := r.opts.Servers.LastKnown()
		if members.Index > 0 && members.Term == l.Term() {
			start := time.Now()
			if err := r.reconcile(ctx, l, nodes, members.Servers, pool, ticked); err != nil { // the next round retries
				r.opts.Logger.Debug("not all nodes are registered in the catalog yet", "error", err)
			} else if len(nodes.queue) > 0 {
				resume = time.After(time.Since(start)) // other writes get at least half of the time
			}
		}
		select {
		case <-changed:
			ticked = false
		case <-gossiped:
			ticked = false
		case <-resume:
			ticked = false
		case <-tick.C:
			tick.Reset(alignedtick.Until(registrarTick))
			ticked = true
		case <-ctx.Done():
			return
		}
	}
}

// reconcile brings the servers and one batch of other nodes up to date, with at most one log entry. pool may be nil.
func (r *Registrar) reconcile(ctx context.Context, l feature.Leader, nodes *reconciler, servers []contract.Member, pool gossipMembers, ticked bool) error {
	now, state := time.Now(), r.replica.State()
	servers = confirmedServers(state.Catalog(), servers, func(node string) bool {
		at, _ := l.LastContact(node)
		return now.Sub(at) <= contract.FailAfter
	})
	var keys []string
	var cmds []kv.Command
	if pool != nil {
		nodes.observe(state.Catalog(), servers, pool)
		if ticked {
			nodes.tick(now, state.Catalog())
		}
		keys, cmds = nodes.next(now, state)
	}
	former := formerServers{member: nodes.member, inGrace: r.gracePeriod(now), expected: r.opts.Servers.Others()}
	cmds = slices.Concat(r.due(state, withoutLeft(servers, nodes.left), former.plan), cmds)
	if len(cmds) == 0 {
		return nil
	}
	err := l.Propose(ctx, cmds...)
	if err != nil {
		nodes.enqueue(keys...)
	}
	return err
}

// confirmedServers corrects a new leader's assumption that every server is alive: until it hears from one, a server that has left
// stays out of the catalog, and a failed one stays critical.
func confirmedServers(catalog kv.Catalog, servers []contract.Member, heard func(node string) bool) []contract.Member {
	if len(catalog.Service(contract.ServersName)) == 0 {
		return servers // a new cluster
	}
	var confirmed []contract.Member
	for _, s := range servers {
		if !heard(s.Node) {
			check, registered := SerfHealth(catalog.ChecksOf(s.Node))
			if !registered {
				continue
			}
			s.Alive = s.Alive && check.Status == api.HealthPassing
		}
		confirmed = append(confirmed, s)
	}
	return confirmed
}

// SerfHealth returns the check that reports whether the node is alive.
func SerfHealth(checks []api.HealthCheck) (api.HealthCheck, bool) {
	for _, c := range checks {
		if c.CheckID == contract.SerfHealth {
			return c, true
		}
	}
	return api.HealthCheck{}, false
}

// A plan collects the commands that would change the catalog of a state.
type plan struct {
	state *kv.StateMachine
	cmds  []kv.Command
}

func (p *plan) add(cmd kv.Command, err error) {
	if err == nil && p.state.Changes(&cmd) {
		p.cmds = append(p.cmds, cmd)
	}
}

// register never undoes a change of the node's node_meta that is committed after the plan was made. It either leaves the
// node's own entry alone, or is refused if that has changed. The next tick then plans the node again.
func (p *plan) register(reg api.CatalogRegistration) {
	was, _ := p.state.Catalog().Node(reg.Node)
	if nodeKey(was.Node) != nodeKey(reg.Node) { // the name is the ID of another node
		was = api.Node{}
	}
	for name, value := range was.Meta {
		if !strings.HasPrefix(name, servicedef.ReservedMeta) { // the node syncs its node_meta itself
			reg.NodeMeta[name] = value
		}
	}
	if reg.SkipNodeUpdate = describes(&reg, &was); reg.SkipNodeUpdate {
		p.add(kv.Register(&reg))
	} else {
		p.add(kv.RegisterCAS(&reg, was.ModifyIndex))
	}
}

// describes reports whether a registration leaves the node's own entry as it is.
func describes(reg *api.CatalogRegistration, n *api.Node) bool {
	return reg.Node == n.Node && reg.ID == n.ID && reg.Address == n.Address && reg.Datacenter == n.Datacenter &&
		maps.Equal(reg.TaggedAddresses, n.TaggedAddresses) && maps.Equal(reg.NodeMeta, n.Meta) && n.Locality == nil
}

func (p *plan) deregister(node string) { p.add(kv.Deregister(&api.CatalogDeregistration{Node: node})) }

// markFailed makes the serfHealth check of a registered node critical.
func (p *plan) markFailed(node string) {
	critical := ClientRegistration(&gossip.Member{Status: gossip.Failed}, "").Check
	p.add(kv.Register(&api.CatalogRegistration{Node: node, SkipNodeUpdate: true, Check: critical}))
}

// withoutLeft returns the servers other than those that have left gracefully, which may stay in the raft configuration.
func withoutLeft(servers []contract.Member, left func(node string) bool) []contract.Member {
	return slices.DeleteFunc(slices.Clone(servers), func(s contract.Member) bool { return !s.Alive && left(s.Node) })
}

// due returns the commands that register the servers in the catalog of m. A failed one stays registered with a critical check.
// former plans for each node that is registered as a server, and is not among them.
func (r *Registrar) due(m *kv.StateMachine, servers []contract.Member, former func(p *plan, node string)) []kv.Command {
	p := plan{state: m}
	for i := range servers {
		p.register(servers[i].Registration(r.opts.Datacenter))
	}
	for _, e := range m.Catalog().Service(contract.ServersName) {
		node := e.Node.Node
		if e.Service.ID == contract.ServersName && !slices.ContainsFunc(servers, func(s contract.Member) bool { return s.Node == node }) {
			former(&p, node)
		}
	}
	return p.cmds
}

// formerServers is what the leader knows about the nodes whose servers have left or were removed.
type formerServers struct {
	member   func(node string) gossip.Member
	inGrace  func(node string) bool
	expected []contract.Server
}

// plan deregisters a node that has left gracefully, with its services and sessions. Any other may be cut off while its
// applications rely on their sessions. It stays as a failed node while it has a session, or is expected to return.
func (f formerServers) plan(p *plan, node string) {
	member := f.member(node)
	expected := slices.ContainsFunc(f.expected, func(s contract.Server) bool { return s.Name == node })
	switch {
	case member.Status == gossip.Left:
		p.deregister(node)
	case f.inGrace(node) && member.Status != gossip.Failed:
	case member.Status == gossip.Alive && member.Tags["role"] != "consul": // it is a client node now
		p.add(kv.Deregister(&api.CatalogDeregistration{Node: node, ServiceID: contract.ServersName}))
	case expected || len(p.state.Sessions(node)) > 0:
		p.markFailed(node)
	default:
		p.deregister(node)
	}
}

// failAfter is how long a node may lack a server before it counts as failed, unless gossip reports that sooner. A lost store is
// replaced by removing its server and adding a new one on the same node.
const failAfter = time.Minute

// gracePeriod returns formerServers.inGrace for one reconciliation.
func (r *Registrar) gracePeriod(now time.Time) func(node string) bool {
	before := r.missing
	r.missing = map[string]time.Time{}
	return func(node string) bool {
		since, ok := before[node]
		if !ok {
			since = now
		}
		r.missing[node] = since
		return now.Sub(since) < failAfter
	}
}

// ClientRegistration returns the registration of a client node, with its serfHealth check.
func ClientRegistration(m *gossip.Member, datacenter string) api.CatalogRegistration {
	host, _ := contract.SplitAddress(m.Address)
	return contract.NodeRegistration(m.Name, m.Tags["id"], host, datacenter, m.Status == gossip.Alive)
}
