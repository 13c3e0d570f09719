// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checked"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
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

// SaveServers writes the ServersFile of a store.
func SaveServers(store string, k KnownServers) error {
	k.Version = 1
	b, err := checked.Marshal(k)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(store, ServersFile), append(b, '\n'))
}

// SavedServers reads the ServersFile of a store. It returns no servers if the file does not exist.
func SavedServers(store string) (k KnownServers, err error) {
	b, err := vfs.OS{}.ReadFile(filepath.Join(store, ServersFile))
	if errors.Is(err, fs.ErrNotExist) {
		return k, nil
	}
	if err == nil {
		err = checked.Unmarshal(b, &k)
	}
	if err == nil && k.Version != 1 {
		err = fmt.Errorf("unsupported version %d: this binary supports version 1", k.Version)
	}
	if err != nil {
		return k, fmt.Errorf("%s: %w: list all servers in the configuration, or remove the file to discover them again", filepath.Join(store, ServersFile), err)
	}
	return k, nil
}

// Update returns the list of servers that follows from the current one, raft's configuration and gossip, sorted by name.
// members must be Verified.
func Update(current []contract.Server, config api.RaftConfiguration, members []gossip.Member, self string) []contract.Server {
	var others []contract.Server
	for _, s := range config.Servers {
		if s.Node != self {
			others = append(others, contract.Server{Name: s.Node, Address: s.Address, Voter: true})
		}
	}
	return merged(current, others, members, self)
}

// SameServers reports whether two lists differ at most in their order.
func SameServers(a, b []contract.Server) bool {
	return slices.Equal(sorted(slices.Clone(a)), sorted(slices.Clone(b)))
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
