// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Servers is the membership of the partition.
type Servers interface {
	// Members returns the servers as the leader sees them or, for a stale read, as this server last saw them.
	Members(context.Context, contract.Consistency) (contract.Members, contract.Meta, error)
	// LastKnown returns the latter, and a channel that is closed when they change. Their index is 0 until a leader has reported them.
	LastKnown() (contract.Members, <-chan struct{})
}

// Options configure a registrar.
type Options struct {
	Datacenter string
	Servers    Servers
	// Gossip returns the node's gossip pool, or nil.
	Gossip func() *gossip.Pool
	Logger hclog.Logger
}

// A Registrar serves the catalog of a partition and, on the leader, registers the cluster's nodes in it.
type Registrar struct {
	replica feature.Replica
	opts    Options

	missing map[string]time.Time // since when a node of the catalog has had no server; for run only
	reaper  reaper               // for run only

	mu     sync.Mutex       // held while legacy changes
	legacy *kv.StateMachine // stands in for the catalog while the format level has none
}

// registrarTick is the longest interval between reconciliations. One that finds no change writes nothing.
const registrarTick = time.Second

// NewRegistrar returns the catalog of a replica. The caller must install its Hooks.
func NewRegistrar(r feature.Replica, o Options) *Registrar {
	return &Registrar{replica: r, opts: o, legacy: kv.New()}
}

// Hooks returns the hooks to install in the replica.
func (r *Registrar) Hooks() feature.Hooks { return feature.Hooks{Lead: r.run} }

// supported reports whether the local format level has a catalog.
func (r *Registrar) supported() bool { return r.replica.State().Level() >= kv.OpCatalog.Level() }

// Read returns the catalog. While the format level has none, it contains only the servers.
func (r *Registrar) Read(ctx context.Context, c contract.Consistency) (kv.Catalog, contract.Meta, error) {
	catalog, meta, err := r.replica.Catalog(ctx, c)
	if !errors.Is(err, contract.ErrLevel) {
		return catalog, meta, err
	}
	all, meta, err := r.opts.Servers.Members(ctx, c)
	if err != nil {
		return kv.New().Catalog(), meta, err
	}
	return r.standIn(all.Servers).Catalog(), meta, nil
}

// run reconciles the catalog for one term.
func (r *Registrar) run(ctx context.Context, l feature.Leader) {
	tick := time.NewTicker(registrarTick)
	defer tick.Stop()
	for {
		members, changed := r.opts.Servers.LastKnown()
		if members.Index > 0 && members.Term == l.Term() && r.supported() {
			if cmds := r.reconcile(l, time.Now(), members.Servers); len(cmds) > 0 {
				if err := l.Propose(ctx, cmds...); err != nil { // the next round retries
					r.opts.Logger.Debug("not all servers are registered in the catalog yet", "error", err)
				}
			}
		}
		select {
		case <-changed:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// reconcile returns the commands that bring the catalog up to date with raft and gossip.
func (r *Registrar) reconcile(l feature.Leader, now time.Time, servers []contract.Member) []kv.Command {
	catalog := r.replica.State().Catalog()
	servers = confirmedServers(catalog, servers, func(node string) bool {
		at, _ := l.LastContact(node)
		return now.Sub(at) <= contract.FailAfter
	})
	pool := r.opts.Gossip()
	if pool == nil {
		return r.due(r.replica.State(), servers, nil, r.gracePeriod(now))
	}
	return append(r.due(r.replica.State(), servers, pool.Members(), r.gracePeriod(now)), r.reaper.due(now, catalog, servers, pool)...)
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

// due returns the commands that register the servers and gossip members in the catalog of m, and deregister those that have
// left. A server that leaves gracefully is deregistered with its services and checks, although it stays in the raft
// configuration. A failed one stays registered with a critical check.
//
// inGrace reports whether a node whose server disappeared for another reason stays for now. It may be nil.
func (r *Registrar) due(m *kv.StateMachine, servers []contract.Member, members []gossip.Member, inGrace func(node string) bool) []kv.Command {
	left := func(node string) bool {
		return slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Name == node && m.Status == gossip.Left })
	}
	servers = slices.DeleteFunc(slices.Clone(servers), func(s contract.Member) bool { return !s.Alive && left(s.Node) })
	var cmds []kv.Command
	add := func(cmd kv.Command, err error) {
		if err == nil && m.Changes(&cmd) {
			cmds = append(cmds, cmd)
		}
	}
	register := func(reg api.CatalogRegistration) {
		was, _ := m.Catalog().Node(reg.Node)
		for name, value := range was.Meta {
			if !strings.HasPrefix(name, servicedef.ReservedMeta) { // the node syncs its node_meta itself
				reg.NodeMeta[name] = value
			}
		}
		add(kv.Register(&reg))
	}
	for i := range servers {
		register(servers[i].Registration(r.opts.Datacenter))
	}
	for i := range members {
		if members[i].Tags["role"] == "consul" || usurps(m.Catalog(), &members[i], servers) {
			continue
		}
		switch reg := ClientRegistration(&members[i], r.opts.Datacenter); members[i].Status {
		case gossip.Alive:
			register(reg)
		case gossip.Failed:
			if _, ok := m.Catalog().Node(reg.Node); ok { // another leader may have reaped it
				register(reg)
			}
		case gossip.Left:
			add(kv.Deregister(&api.CatalogDeregistration{Node: members[i].Name}))
		}
	}
	for _, e := range m.Catalog().Service(contract.ServersName) {
		node := e.Node.Node
		if e.Service.ID == contract.ServersName && !slices.ContainsFunc(servers, func(s contract.Member) bool { return s.Node == node }) && (inGrace == nil || left(node) || !inGrace(node)) {
			add(kv.Deregister(&api.CatalogDeregistration{Node: e.Node.Node}))
		}
	}
	return cmds
}

// usurps reports whether a gossip member claims the name of a server, or the ID of another node that has not failed. Registering it
// would replace that node in the catalog. A renamed node is registered once its old name has failed or left.
func usurps(catalog kv.Catalog, m *gossip.Member, servers []contract.Member) bool {
	id := m.Tags["id"]
	if slices.ContainsFunc(servers, func(s contract.Member) bool {
		return strings.EqualFold(s.Node, m.Name) || id != "" && strings.EqualFold(s.NodeID, id)
	}) {
		return true
	}
	if id == "" || m.Status == gossip.Left {
		return false
	}
	owner, taken := catalog.Node(id)
	if !taken || strings.EqualFold(owner.Node, m.Name) {
		return false
	}
	check, _ := SerfHealth(catalog.ChecksOf(owner.Node))
	return check.Status != api.HealthCritical
}

// removeAfter is how long a node may lack a server before it is deregistered, with its sessions. A lost store is replaced
// by removing its server and adding a new one on the same node.
const removeAfter = time.Minute

// gracePeriod returns the inGrace argument of due for one reconciliation.
func (r *Registrar) gracePeriod(now time.Time) func(node string) bool {
	before := r.missing
	r.missing = map[string]time.Time{}
	return func(node string) bool {
		since, ok := before[node]
		if !ok {
			since = now
		}
		r.missing[node] = since
		return now.Sub(since) < removeAfter
	}
}

// standIn returns the catalog of a partition whose level has none. It contains only the servers.
func (r *Registrar) standIn(servers []contract.Member) *kv.StateMachine {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cmds := r.due(r.legacy, servers, nil, nil); len(cmds) > 0 {
		_, _ = r.legacy.Apply(kv.AppendBatch(nil, cmds...)) // built by this binary, so valid
	}
	return r.legacy
}

// Wait is kv.StateMachine.Wait for a query of the catalog that Read returns.
func (r *Registrar) Wait(ctx context.Context, q kv.Query, after uint64) (uint64, error) {
	if r.supported() {
		return r.replica.State().Wait(ctx, q, after)
	}
	for {
		members, _ := r.opts.Servers.LastKnown()
		m := r.standIn(members.Servers)
		bound, cancel := context.WithTimeout(ctx, registrarTick)
		seen, err := m.Wait(bound, q, after)
		cancel()
		if err == nil || ctx.Err() != nil || r.supported() {
			return seen, ctx.Err()
		}
	}
}

// ClientRegistration returns the registration of a client node, with its serfHealth check.
func ClientRegistration(m *gossip.Member, datacenter string) api.CatalogRegistration {
	host, _ := contract.SplitAddress(m.Address)
	return contract.NodeRegistration(m.Name, m.Tags["id"], host, datacenter, m.Status == gossip.Alive)
}
