// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

// Update returns the list of servers that follows from the current one, raft's configuration and gossip, and whether
// it differs from the current one. members must be Verified.
func Update(current []contract.Server, config api.RaftConfiguration, members []gossip.Member, self string) (_ []contract.Server, changed bool) {
	var others []contract.Server
	for _, s := range config.Servers {
		if s.Node != self {
			others = append(others, contract.Server{Name: s.Node, Address: s.Address, Voter: true})
		}
	}
	next := merged(current, others, members, self)
	return next, !slices.Equal(next, sorted(slices.Clone(current)))
}

// merged drops a server only if raft no longer has it, and gossip knows that it has left or failed.
func merged(now, raft []contract.Server, members []gossip.Member, self string) []contract.Server {
	all := map[string]contract.Server{}
	for _, s := range raft {
		all[s.Name] = s
	}
	for _, s := range now {
		i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Name == s.Name })
		if _, inRaft := all[s.Name]; inRaft || s.Name == self || i < 0 {
			all[s.Name] = s
		}
	}
	for _, m := range members {
		if isLiveServer(m) && m.Name != self {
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
