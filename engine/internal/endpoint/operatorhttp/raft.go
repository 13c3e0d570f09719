// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

func (e *Endpoints) StatusLeader(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	addr, err := e.cfg.Backend.LeaderAddress(p.Partition)
	if err != nil {
		return err
	}
	return request.WriteJSON(w, addr, p.Pretty)
}

func (e *Endpoints) StatusPeers(w http.ResponseWriter, _ *http.Request, p *request.Params) error {
	c, err := e.cfg.Backend.RaftConfiguration(p.Partition)
	if err != nil {
		return err
	}
	peers := make([]string, 0, len(c.Servers))
	for _, s := range c.Servers {
		peers = append(peers, s.Address)
	}
	return request.WriteJSON(w, peers, p.Pretty)
}

// RaftConfiguration responds with the raft configuration. As in Consul, it requires a leader unless the request has
// ?stale.
func (e *Endpoints) RaftConfiguration(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if !p.Stale {
		leader, err := e.cfg.Backend.LeaderAddress(p.Partition)
		if err != nil {
			return err
		}
		if leader == "" {
			return contract.ErrNoLeader
		}
	}
	c, err := e.cfg.Backend.RaftConfiguration(p.Partition)
	if err != nil {
		return err
	}
	if c.Servers == nil {
		c.Servers = []api.RaftServer{}
	}
	if e.cfg.ServersByNodeID {
		all, _, err := e.cfg.Backend.Members(r.Context(), p.Partition, contract.Stale)
		if err != nil {
			return err
		}
		c.Servers = slices.Clone(c.Servers)
		for i := range c.Servers {
			c.Servers[i].ID = e.shownID(r, all.Servers, c.Servers[i].ID)
		}
	}
	return request.WriteJSON(w, c, p.Pretty)
}

// shownID returns the ID under which responses show the server with the given raft ID. See Config.ServersByNodeID.
func (e *Endpoints) shownID(r *http.Request, servers []contract.Member, id string) string {
	i := slices.IndexFunc(servers, func(m contract.Member) bool { return m.ID == id })
	if !e.cfg.ServersByNodeID || i < 0 || servers[i].NodeID == "" || r.URL.Query().Has("server-ids") {
		return id
	}
	return servers[i].NodeID
}

// RemovePeer removes the server that ?id or ?address identifies, as in Consul.
func (e *Endpoints) RemovePeer(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	id, known, err := e.serverID(r, p)
	if err != nil {
		return err
	}
	if err := e.cfg.Backend.RemoveServer(r.Context(), p.Partition, id); err != nil { // the leader may know a server that this node does not
		return err
	}
	// An earlier attempt may have removed it.
	if !known && !relay.Retried(r.Context()) {
		return request.Failed(fmt.Sprintf("id %q was not found in the Raft configuration", p.ID))
	}
	return request.WriteJSON(w, true, p.Pretty)
}

// serverID returns the raft ID of the server that a request identifies by raft ID, address or node ID. It returns an
// unknown ID unchanged.
func (e *Endpoints) serverID(r *http.Request, p *request.Params) (id string, known bool, err error) {
	switch {
	case p.ID == "" && p.Address == "":
		return "", false, request.BadRequest("Must specify either ?id with the server's ID or ?address with IP:port of peer to remove")
	case p.ID != "" && p.Address != "":
		return "", false, request.BadRequest("Must specify only one of ?id or ?address")
	}
	c, err := e.cfg.Backend.RaftConfiguration(p.Partition)
	if err != nil {
		return "", false, err
	}
	var ids []string
	for _, s := range c.Servers {
		if p.ID != "" && s.ID == p.ID || p.Address != "" && s.Address == p.Address {
			ids = append(ids, s.ID)
		}
	}
	if len(ids) > 1 { // one has moved to the address of another that is down
		return "", false, request.BadRequest("the servers %q were all last seen at %s: specify ?id instead", ids, p.Address)
	}
	if len(ids) == 1 {
		return ids[0], true, nil
	}
	if p.Address != "" {
		return "", false, request.Failed(fmt.Sprintf("address %q was not found in the Raft configuration", p.Address))
	}
	all, _, err := e.cfg.Backend.Members(r.Context(), p.Partition, contract.Stale)
	if err != nil {
		return "", false, err
	}
	for _, m := range all.Servers {
		if m.NodeID == p.ID {
			return m.ID, slices.ContainsFunc(c.Servers, func(s api.RaftServer) bool { return s.ID == m.ID }), nil
		}
	}
	return p.ID, false, nil
}

// TransferLeader transfers leadership, as in Consul. The target's ?id is optional.
func (e *Endpoints) TransferLeader(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	id := ""
	if p.ID != "" || p.Address != "" {
		var err error
		if id, _, err = e.serverID(r, p); err != nil {
			return err
		}
	}
	if err := e.cfg.Backend.TransferLeader(r.Context(), p.Partition, id); err != nil {
		return err
	}
	return request.WriteJSON(w, api.LeaderTransfer{Success: true}, p.Pretty)
}
