// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// ServersFile lists the discovered servers, next to the identity of a node's first store. It is replaced atomically:
// {"version": 1, "servers": [{"Name": "a", "Address": "10.0.0.1:8300", "Voter": true}]}.
const ServersFile = "servers.json"

// KnownServers is the content of ServersFile.
type KnownServers struct {
	Version int               `json:"version"` // set by SaveServers
	Servers []contract.Server `json:"servers"`
	// Joins means that the server is not a founder of the cluster, and never bootstraps a log.
	Joins bool `json:"joins,omitempty"`
	// Claimed means that the server has abandoned a second cluster for this one. It then discovers its servers, even if its
	// configuration lists only itself.
	Claimed bool `json:"claimed,omitempty"`
}

var serversFile = statefile.File[KnownServers]{
	Name: ServersFile, Encoding: statefile.CheckedLine,
	Version: 1, VersionOf: func(v *KnownServers) *int { return &v.Version },
}

// SaveServers writes the ServersFile of a store.
func SaveServers(store string, k KnownServers) error { return serversFile.Save(store, k) }

// SavedServers reads the ServersFile of a store. It returns no servers if the file does not exist.
func SavedServers(store string) (KnownServers, error) {
	k, _, err := serversFile.Load(store)
	if err != nil {
		return k, fmt.Errorf("%w: list all servers in the configuration, or remove the file to discover them again", err)
	}
	return k, nil
}

// Evidence is what a server knows about the others.
type Evidence struct {
	Self    string
	Raft    api.RaftConfiguration
	Members []gossip.Member // they must be Verified
	Now     time.Time
	// ReconnectTimeout is how long a removed server is expected to return.
	ReconnectTimeout time.Duration
}

// Update returns the list of servers that follows from the current one, sorted by name.
//
// A server that raft no longer has stays in the list until it has left, or for ReconnectTimeout. It may return without its disk
// and bootstrap a second cluster, which only a call from this one ends. The list has the time of the removal, because gossip forgets
// failed members in a restart, and new servers inherit the list.
func Update(current []contract.Server, e Evidence) []contract.Server {
	all := map[string]contract.Server{}
	for _, s := range e.Raft.Servers {
		if s.Node != e.Self {
			all[s.Node] = contract.Server{Name: s.Node, Address: s.Address, Voter: true}
		}
	}
	for _, s := range current {
		if _, inRaft := all[s.Name]; inRaft || s.Name == e.Self {
			s.Removed = 0
			all[s.Name] = s
			continue
		}
		s.Removed = cmp.Or(s.Removed, e.Now.Unix())
		i := slices.IndexFunc(e.Members, func(m gossip.Member) bool { return m.Name == s.Name })
		failed := i < 0 || e.Members[i].Status == gossip.Failed
		if failed && e.Now.Sub(time.Unix(s.Removed, 0)) < e.ReconnectTimeout {
			all[s.Name] = s
		}
	}
	for _, m := range e.Members {
		if isLiveServer(m) && m.Name != e.Self {
			all[m.Name] = contract.Server{Name: m.Name, Address: m.Address, Voter: true}
		}
	}
	return sorted(slices.Collect(maps.Values(all)))
}

// SameServers reports whether two lists differ at most in their order.
func SameServers(a, b []contract.Server) bool {
	return slices.Equal(sorted(slices.Clone(a)), sorted(slices.Clone(b)))
}

func sorted(servers []contract.Server) []contract.Server {
	slices.SortFunc(servers, func(a, b contract.Server) int { return strings.Compare(a.Name, b.Name) })
	return servers
}

// Verified filters out the members that falsely claim to be servers, because any node can announce any name, address
// and role in gossip, and an address may be outdated. It calls verify, concurrently, for each live server that is not in
// current, and omits those that fail.
func Verified(current []contract.Server, members []gossip.Member, verify func(node, address string) error) []gossip.Member {
	refused := make([]bool, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if isLiveServer(m) && !slices.ContainsFunc(current, func(s contract.Server) bool { return s.Name == m.Name && s.Address == m.Address }) {
			wg.Go(func() { refused[i] = verify(m.Name, m.Address) != nil })
		}
	}
	wg.Wait()
	var verified []gossip.Member
	for i, m := range members {
		if !refused[i] {
			verified = append(verified, m)
		}
	}
	return verified
}

func isLiveServer(m gossip.Member) bool {
	return m.Tags["role"] == "consul" && m.Status == gossip.Alive
}
