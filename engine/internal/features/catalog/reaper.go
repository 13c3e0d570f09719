// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// gossipView is what the reaper needs of gossip.
type gossipView interface {
	Members() []gossip.Member
	Reaped(name string) bool
	SettleTime() time.Duration
}

// reapAfter is how many settle times a node stays in the catalog without being a member. It is critical after the first.
const reapAfter = 3

// reaper handles nodes that are in the catalog but unknown to gossip, which keeps failed members only in memory: nodes that died while
// the servers were down, were pruned, or came with a restored snapshot.
type reaper struct {
	since map[string]time.Time // when each was first found missing
}

// due returns the commands that mark or remove such nodes.
func (r *reaper) due(now time.Time, catalog kv.Catalog, servers []contract.Member, pool gossipView) []kv.Command {
	before := r.since
	r.since = map[string]time.Time{}
	status := map[string]gossip.Status{}
	for _, m := range pool.Members() {
		status[strings.ToLower(m.Name)] = m.Status
	}
	alive, gossiping := 0, 0
	for _, s := range servers {
		name := strings.ToLower(s.Node)
		if s.Alive {
			alive++
			if status[name] == gossip.Alive {
				gossiping++
			}
		}
		if s.Alive || !pool.Reaped(s.Node) {
			status[name] = gossip.Alive // raft decides about its health
		}
	}
	if 2*gossiping <= alive {
		return nil // this server is cut off from gossip, for example by a wrong key
	}
	var cmds []kv.Command
	add := func(cmd kv.Command, err error) {
		if err == nil {
			cmds = append(cmds, cmd)
		}
	}
	passing := ClientRegistration(&gossip.Member{Status: gossip.Alive}, "").Check
	critical := ClientRegistration(&gossip.Member{Status: gossip.Failed}, "").Check
	for _, node := range catalog.Nodes() {
		name := node.Node
		if status[strings.ToLower(name)] != gossip.None {
			continue
		}
		check, _ := SerfHealth(catalog.ChecksOf(name))
		if check.Output != passing.Output && check.Output != critical.Output {
			continue // an external node: no leader wrote its check
		}
		since, ok := before[name]
		if !ok {
			since = now
		}
		r.since[name] = since
		switch missing := now.Sub(since); {
		case pool.Reaped(name), missing >= reapAfter*pool.SettleTime():
			add(kv.Deregister(&api.CatalogDeregistration{Node: name}))
		case missing >= pool.SettleTime() && check.Status != api.HealthCritical:
			check = *critical
			add(kv.Register(&api.CatalogRegistration{Node: name, SkipNodeUpdate: true, Check: &check}))
		}
	}
	return cmds
}
