// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// findEvery is how often a server looks who the others are.
const findEvery = time.Second

// find keeps the list of servers of a node whose configuration does not name all of them: those of raft's configuration, and those
// that gossip as servers and may want a place. Where they are now is what gossip says. It ends when stop is closed.
func (n *Node) find(stop <-chan struct{}) {
	tick := time.NewTicker(findEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		p := n.partitions["default"]
		if p.running.Load() == nil {
			continue
		}
		found := merged(n.serversNow(), p.peers(), n.gossiped(), n.cfg.Node)
		if slices.Equal(found, sorted(n.serversNow())) {
			continue
		}
		if err := SaveServers(n.cfg.Stores[0].Path, KnownServers{Servers: found}); err != nil { // it is known before anybody counts on it
			n.log.Warn("the list of servers could not be kept, and stays as it is", "error", err)
			continue
		}
		if err := n.SetServers(found); err != nil {
			n.log.Error("the list of servers stays as it is", "error", err)
			continue
		}
		n.log.Info("the list of servers changed", "servers", len(found))
	}
}

// peers are the other servers of raft's configuration.
func (p *partition) peers() (all []contract.Server) {
	for _, s := range p.running.Servers() {
		if id := string(s.ID); id != p.self.Name {
			all = append(all, Server{Name: peernet.NodeOf(id), Address: string(s.Address), Voter: true})
		}
	}
	return all
}

// merged is the list of servers by what is known now. Who is in no other list any more, and has left or failed, goes.
func merged(now, raft []contract.Server, members []gossip.Member, self string) []contract.Server {
	all := map[string]contract.Server{}
	for _, s := range raft {
		all[s.Name] = s
	}
	for _, s := range now {
		i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Name == s.Name })
		if _, there := all[s.Name]; there || s.Name == self || i < 0 {
			all[s.Name] = s
		}
	}
	for _, m := range members {
		if m.Tags["role"] == "consul" && m.Status == gossip.Alive && m.Name != self {
			all[m.Name] = contract.Server{Name: m.Name, Address: m.Address, Voter: true}
		}
	}
	var list []contract.Server
	for _, s := range all {
		list = append(list, s)
	}
	return sorted(list)
}

func sorted(servers []contract.Server) []contract.Server {
	slices.SortFunc(servers, func(a, b contract.Server) int { return strings.Compare(a.Name, b.Name) })
	return servers
}
