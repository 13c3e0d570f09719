// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// registrar has the servers of a partition in its catalog: while its node leads it writes down what the roster says of
// them. As long as the partition's level knows no catalog, early stands in for it on each node.
type registrar struct {
	p          *partition
	datacenter string

	missing map[string]time.Time // since when a node of the catalog has no server; for run alone
	reaper  reaper               // for run alone

	mu    sync.Mutex // held while early changes
	early *kv.StateMachine
}

// registrarTick is how often it looks, at the latest. It writes nothing where nothing changed.
const registrarTick = time.Second

func newRegistrar(p *partition, datacenter string) *registrar {
	return &registrar{p: p, datacenter: datacenter, early: kv.New()}
}

// run keeps the catalog until stop is closed.
func (r *registrar) run(stop <-chan struct{}) {
	tick := time.NewTicker(registrarTick)
	defer tick.Stop()
	for {
		page := r.p.roster.page.Load()
		if v := r.p.view.Load(); v.self && v.ready && page.Term == v.term && contract.CheckLevel(r.p.machine, kv.OpCatalog) == nil {
			if cmds := r.reconcile(time.Now(), page.Servers); len(cmds) > 0 {
				if err := r.write(cmds); err != nil { // the next look tries again
					r.p.log.Debug("the catalog does not have all servers yet", "error", err)
				}
			}
		}
		select {
		case <-page.changed:
		case <-tick.C:
		case <-stop:
			return
		}
	}
}

// reconcile returns the commands that bring the catalog up to date with raft and gossip.
func (r *registrar) reconcile(now time.Time, servers []contract.Member) []kv.Command {
	catalog := r.p.machine.Catalog()
	servers = confirmedServers(catalog, servers, func(id string) bool {
		return id == r.p.self.Name || now.Sub(r.p.trans.Ack(raft.ServerID(id)).Sent) <= contract.FailAfter
	})
	pool := r.p.gossip()
	if pool == nil {
		return r.due(r.p.machine, servers, nil, r.waits(now))
	}
	return append(r.due(r.p.machine, servers, pool.Members(), r.waits(now)), r.reaper.due(now, catalog, servers, pool)...)
}

// confirmedServers corrects a new leader's assumption that every server is alive: until it hears from one, a server that has left
// stays out of the catalog, and a failed one stays critical.
func confirmedServers(catalog kv.Catalog, servers []contract.Member, heard func(id string) bool) []contract.Member {
	if len(catalog.Service(contract.ServersName)) == 0 {
		return servers // a new cluster
	}
	var confirmed []contract.Member
	for _, s := range servers {
		if !heard(s.ID) {
			check, registered := serfHealthOf(catalog.ChecksOf(s.Node))
			if !registered {
				continue
			}
			s.Alive = s.Alive && check.Status == api.HealthPassing
		}
		confirmed = append(confirmed, s)
	}
	return confirmed
}

func serfHealthOf(checks []api.HealthCheck) (api.HealthCheck, bool) {
	for _, c := range checks {
		if c.CheckID == contract.SerfHealth {
			return c, true
		}
	}
	return api.HealthCheck{}, false
}

// due is what the catalog of a state machine lacks of the servers and of the other nodes that gossip, and has of those that
// have left. A server that leaves on purpose goes from the catalog, with its services and checks, while it keeps its place; one that
// failed stays there, and its check says so.
//
// waits tells whether a node that is gone for no such reason stays for now; nil for none.
func (r *registrar) due(m *kv.StateMachine, servers []contract.Member, members []gossip.Member, waits func(node string) bool) []kv.Command {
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
	for i := range servers {
		reg := servers[i].Registration(r.datacenter)
		add(kv.Register(&reg))
	}
	for i := range members {
		if members[i].Tags["role"] == "consul" {
			continue
		}
		switch reg := httpapi.ClientRegistration(&members[i], r.datacenter); members[i].Status {
		case gossip.Alive:
			add(kv.Register(&reg))
		case gossip.Failed:
			if _, ok := m.Catalog().Node(reg.Node); ok { // another leader may have reaped it
				add(kv.Register(&reg))
			}
		case gossip.Left:
			add(kv.Deregister(&api.CatalogDeregistration{Node: members[i].Name}))
		}
	}
	for _, e := range m.Catalog().Service(contract.ServersName) {
		node := e.Node.Node
		if e.Service.ID == contract.ServersName && !slices.ContainsFunc(servers, func(s contract.Member) bool { return s.Node == node }) && (waits == nil || left(node) || !waits(node)) {
			add(kv.Deregister(&api.CatalogDeregistration{Node: e.Node.Node}))
		}
	}
	return cmds
}

// goneFor is for how long a node has no server when it goes from the catalog, with the sessions that were made there. A lost store is
// replaced by removing its server and adding the next: the node is the same.
const goneFor = time.Minute

// waits is due's, for one look.
func (r *registrar) waits(now time.Time) func(node string) bool {
	before := r.missing
	r.missing = map[string]time.Time{}
	return func(node string) bool {
		since, ok := before[node]
		if !ok {
			since = now
		}
		r.missing[node] = since
		return now.Sub(since) < goneFor
	}
}

func (r *registrar) write(cmds []kv.Command) error {
	ctx, cancel := context.WithTimeout(r.p.ctx, changeTime)
	defer cancel()
	entry := kv.AppendBatch(nil, cmds...)
	return r.p.awaitRaft(ctx, func() raft.Future { return r.p.raft.Apply(entry, 0) })
}

// before is the catalog of a partition whose level knows none: it has the servers and nothing else.
func (r *registrar) before(servers []contract.Member) *kv.StateMachine {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cmds := r.due(r.early, servers, nil, nil); len(cmds) > 0 {
		_, _ = r.early.Apply(kv.AppendBatch(nil, cmds...)) // they were made by this program
	}
	return r.early
}

// changedBefore waits for a change of that.
func (r *registrar) changedBefore(ctx context.Context, q kv.Query, after uint64) (uint64, error) {
	for {
		m := r.before(r.p.roster.heard().Servers)
		look, cancel := context.WithTimeout(ctx, registrarTick)
		seen, err := m.Wait(look, q, after)
		cancel()
		if err == nil || ctx.Err() != nil || contract.CheckLevel(r.p.machine, kv.OpCatalog) == nil {
			return seen, ctx.Err()
		}
	}
}
