// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lineage

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
)

// peerEntry is one server in peers.json: an object, or in the older form an address.
type peerEntry struct {
	ID       raft.ServerID      `json:"id"`
	Address  raft.ServerAddress `json:"address"`
	NonVoter bool               `json:"non_voter"`
}

// UnmarshalJSON implements json.Unmarshaler.
func (e *peerEntry) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		return json.Unmarshal(data, &e.Address)
	}
	type object peerEntry
	return json.Unmarshal(data, (*object)(e))
}

// resolve finds the server by ID, node name or address. The address covers files that follow Consul's guide, which
// has node UUIDs in "id".
func (e *peerEntry) resolve(known Servers) (raft.ServerID, error) {
	for _, matches := range []func(raft.Server) bool{
		func(s raft.Server) bool { return s.ID == e.ID },
		func(s raft.Server) bool { return nodename.OfServer(string(s.ID)) == string(e.ID) },
		func(s raft.Server) bool { return s.Address == e.Address },
	} {
		if i := slices.IndexFunc(known, matches); i >= 0 {
			return known[i].ID, nil
		}
	}
	var all []string
	for _, s := range known {
		all = append(all, fmt.Sprintf("%s at %s", s.ID, s.Address))
	}
	return "", fmt.Errorf("no server of this partition has the ID %q or the address %q. Its servers are %s. New servers join automatically after the recovery",
		e.ID, e.Address, strings.Join(all, ", "))
}

// ParsePeers parses peers.json in either of Consul's forms. Every entry must be one of the known servers, and self must
// be listed.
func ParsePeers(data []byte, known Servers, self raft.ServerID) (Servers, error) {
	var entries []peerEntry
	if err := json.Unmarshal(data, &entries); err != nil {
		return nil, fmt.Errorf(`%w. Write [{"id": "a", "address": "10.0.0.1:8300"}], or ["10.0.0.1:8300"]`, err)
	}
	var servers Servers
	for _, e := range entries {
		id, err := e.resolve(known)
		if err != nil {
			return nil, err
		}
		if _, _, err := net.SplitHostPort(string(e.Address)); err != nil {
			return nil, fmt.Errorf("server %s needs an address of the form host:port: %w", id, err)
		}
		if slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id || s.Address == e.Address }) {
			return nil, fmt.Errorf("duplicate ID or address: %s at %s", id, e.Address)
		}
		s := raft.Server{ID: id, Address: e.Address}
		if e.NonVoter {
			s.Suffrage = raft.Nonvoter
		}
		servers = append(servers, s)
	}
	switch {
	case !slices.ContainsFunc(servers, func(s raft.Server) bool { return s.Suffrage == raft.Voter }):
		return nil, errors.New("it must list at least one voter")
	case !servers.Has(self):
		return nil, fmt.Errorf("this server, %s, is not in it. Put the file on surviving servers only", self)
	}
	return servers, nil
}
