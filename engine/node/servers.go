// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

// locateInterval is how often a server checks whether it has lost another one's address.
const locateInterval = 500 * time.Millisecond

// SetServers replaces the list of servers of a running node: it accepts connections from new ones and contacts them.
// If this server is to gain or lose its vote, it asks the leader. The node keeps its own address until it restarts.
func (n *Node) SetServers(servers []Server) error {
	if !slices.ContainsFunc(servers, func(s Server) bool { return s.Name == n.cfg.Node }) {
		return fmt.Errorf("%w: node %q is not among the servers %v", ErrConfig, n.cfg.Node, servers)
	}
	if n.claimed && len(servers) == 1 { // it discovers the others
		return nil
	}
	n.serversMu.Lock()
	defer n.serversMu.Unlock()
	n.setServersLocked(servers)
	return nil
}

func (n *Node) setServersLocked(servers []Server) {
	n.front.Mux().SetServers(servers)
	for _, p := range n.partitions {
		p.members.SetServers(servers)
	}
}

// replaceServers changes the list of servers from was to next. It reports false if the list has changed meanwhile.
func (n *Node) replaceServers(was, next []Server) bool {
	n.serversMu.Lock()
	defer n.serversMu.Unlock()
	if !bootstrap.SameServers(n.partitions[0].members.Servers(), was) {
		return false
	}
	n.setServersLocked(next)
	return true
}

// loadServers reads bootstrap.ServersFile.
func (n *Node) loadServers() error {
	if !n.cfg.FindServers {
		return nil
	}
	known, err := SavedServers(n.cfg.Stores[0].Path)
	n.saved, n.former = known.Servers, known.Servers
	n.claimed = known.Claimed
	return err
}

// trackServers responds to discovery, and starts the loops that maintain the list of servers.
func (n *Node) trackServers() {
	cfg, first := &n.cfg, n.partitions[0]
	self := cfg.discovery()
	self.StoreID, self.Authenticates, self.Configured = n.stores.ID(), n.front.AuthenticatesPeers, n.front.Configured
	locator := bootstrap.NewLocator(n.front.Mux(), self, first.members.Servers, n.claims())
	if cfg.locatesServers() {
		n.front.Every(locateInterval, func(time.Time) { n.locateServers(locator) })
		n.front.Every(locateInterval, n.greetMoved)
	} else {
		n.front.Mux().FixAddresses()
	}
	if cfg.BootstrapExpect == 1 || !cfg.FindServers && len(cfg.Servers) == 1 {
		n.front.Every(time.Second, func(time.Time) { n.yieldToClaim(locator) })
	}
	if !cfg.FindServers {
		return
	}
	n.front.Mux().AcceptUnlistedHellos()
	n.front.Every(time.Second, n.updateServers)
	if pool := n.Gossip(); pool != nil {
		pool.SetInviter(func(address string) bool { return locator.Invite(n.front.Draining(), address) })
	}
}

// locateServers updates the addresses of the servers that do not respond at theirs.
func (n *Node) locateServers(locator *bootstrap.Locator) {
	current := n.partitions[0].members.Servers()
	missing := slices.DeleteFunc(slices.Clone(current), func(s Server) bool {
		return s.Name == n.cfg.Node || n.front.Mux().Reaches(s.Name, s.Address)
	})
	moved := locator.Locate(n.front.Draining(), missing, n.knownAddresses, n.cfg.joinAddresses)
	next := slices.Clone(current)
	for _, s := range moved {
		next[slices.IndexFunc(next, func(o Server) bool { return o.Name == s.Name })] = s
	}
	if len(moved) == 0 || !n.replaceServers(current, next) {
		return
	}
	for _, s := range moved {
		n.log.Info("a server has moved", "server", s.Name, "address", s.Address)
	}
}

// knownAddresses returns every address at which this node has or had a server, including its own former one.
func (n *Node) knownAddresses(context.Context) (all []string) {
	for _, s := range slices.Concat(n.partitions[0].members.Others(), n.surveyed(), n.cfg.Servers, n.former) {
		all = append(all, s.Address)
	}
	for _, m := range n.front.GossipMembers() {
		if m.Tags["role"] == string(frontend.RoleServer) {
			all = append(all, m.Address)
		}
	}
	return all
}

// presence returns what gossip knows of another server's process. A node that hears no other in gossip has no evidence that one is gone.
func (n *Node) presence(node string) quorum.Presence {
	members := n.front.GossipMembers()
	if !slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Name != n.cfg.Node && m.Status == gossip.Alive }) {
		return quorum.Running
	}
	i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Name == node })
	switch {
	case i < 0 && n.Gossip().Reaped(node), i >= 0 && members[i].Status == gossip.Left:
		return quorum.Left
	case i < 0, members[i].Status == gossip.Failed:
		return quorum.Failed
	}
	return quorum.Running
}

// greetMoved makes each partition use the addresses in the list of servers. Raft's configuration keeps the original ones.
func (n *Node) greetMoved(time.Time) {
	for _, p := range n.partitions {
		config, err := p.Configuration()
		if err != nil {
			continue
		}
		for _, s := range p.members.Others() {
			outdated := slices.ContainsFunc(config.Servers, func(r api.RaftServer) bool { return r.Node == s.Name && r.Address != s.Address })
			if !outdated || !n.front.Mux().Reaches(s.Name, s.Address) {
				continue
			}
			if err := p.members.Greet(n.front.Draining(), s); err != nil {
				n.log.Debug("a server does not respond at its new address", "server", s.Name, "address", s.Address, "error", err)
			}
		}
	}
}

// updateServers adds and removes servers for a node whose configuration does not name them all, and saves the list.
func (n *Node) updateServers(time.Time) {
	p := n.partitions[0]
	config, err := p.Configuration()
	if err != nil || len(config.Servers) == 0 {
		return
	}
	current := p.members.Servers()
	members := bootstrap.Verified(current, n.front.GossipMembers(), func(node, address string) error {
		err := n.front.Mux().VerifyServer(n.front.Draining(), node, address)
		if err != nil {
			n.log.Debug("ignoring a node that claims to be a server", "node", node, "address", address, "error", err)
		}
		return err
	})
	remaining := slices.DeleteFunc(slices.Clone(current), func(s Server) bool {
		inRaft := slices.ContainsFunc(config.Servers, func(r api.RaftServer) bool { return r.Node == s.Name })
		return !inRaft && s.Name != n.cfg.Node && n.Gossip() != nil && n.Gossip().Reaped(s.Name) // it was pruned
	})
	found := bootstrap.Update(remaining, bootstrap.Evidence{
		Self: n.cfg.Node, Raft: config, Members: members, Now: n.cfg.TimeOfDay(), ReconnectTimeout: n.cfg.reconnectTimeout(),
	})
	if !bootstrap.SameServers(found, n.saved) { // durable before it is used
		if err := bootstrap.SaveServers(n.cfg.Stores[0].Path, bootstrap.KnownServers{Servers: found, Claimed: n.claimed}); err != nil {
			n.log.Warn("could not save the list of servers, so it is unchanged", "error", err)
			return
		}
		n.saved = found
	}
	if !bootstrap.SameServers(found, current) && n.replaceServers(current, found) {
		n.log.Info("the list of servers changed", "servers", len(found))
	}
}
