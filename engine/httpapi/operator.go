// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// maxSettingsBody bounds the body of PUT /v1/operator/settings.
const maxSettingsBody = 64 << 10

func (h *handler) statusLeader(w http.ResponseWriter, _ *http.Request, p *params) error {
	addr, err := h.backend.LeaderAddress(p.partition)
	if err != nil {
		return err
	}
	return writeJSON(w, addr, p.pretty)
}

func (h *handler) statusPeers(w http.ResponseWriter, _ *http.Request, p *params) error {
	c, err := h.backend.RaftConfiguration(p.partition)
	if err != nil {
		return err
	}
	peers := make([]string, 0, len(c.Servers))
	for _, s := range c.Servers {
		peers = append(peers, s.Address)
	}
	return writeJSON(w, peers, p.pretty)
}

// raftConfiguration responds with the raft configuration. As in Consul, it requires a leader unless the request has
// ?stale.
func (h *handler) raftConfiguration(w http.ResponseWriter, r *http.Request, p *params) error {
	if !p.stale {
		leader, err := h.backend.LeaderAddress(p.partition)
		if err != nil {
			return err
		}
		if leader == "" {
			return ErrNoLeader
		}
	}
	c, err := h.backend.RaftConfiguration(p.partition)
	if err != nil {
		return err
	}
	if c.Servers == nil {
		c.Servers = []api.RaftServer{}
	}
	if h.byNodeID && h.memberLister != nil {
		all, _, err := h.memberLister.Members(r.Context(), p.partition, Stale)
		if err != nil {
			return err
		}
		c.Servers = slices.Clone(c.Servers)
		for i := range c.Servers {
			c.Servers[i].ID = h.shownID(r, all.Servers, c.Servers[i].ID)
		}
	}
	return writeJSON(w, c, p.pretty)
}

// shownID returns the ID under which responses show the server with the given raft ID. See Config.ServersByNodeID.
func (h *handler) shownID(r *http.Request, servers []Member, id string) string {
	i := slices.IndexFunc(servers, func(m Member) bool { return m.ID == id })
	if !h.byNodeID || i < 0 || servers[i].NodeID == "" || r.URL.Query().Has("server-ids") {
		return id
	}
	return servers[i].NodeID
}

// removePeer removes the server that ?id or ?address identifies, as in Consul.
func (h *handler) removePeer(w http.ResponseWriter, r *http.Request, p *params) error {
	if h.remover == nil {
		return &statusError{http.StatusNotImplemented, "this node does not support removing servers"}
	}
	id, known, err := h.serverID(r, p)
	if err != nil {
		return err
	}
	if err := h.remover.RemoveServer(r.Context(), p.partition, id); err != nil { // the leader may know a server that this node does not
		return err
	}
	// An earlier attempt may have removed it, and released clients expect that a removal can be repeated.
	if !known && !relay.Retried(r.Context()) && h.exactRules() {
		return failed(fmt.Sprintf("id %q was not found in the Raft configuration", p.id))
	}
	return writeJSON(w, true, p.pretty)
}

// serverID returns the raft ID of the server that a request identifies by raft ID, address or node ID. It returns an
// unknown ID unchanged.
func (h *handler) serverID(r *http.Request, p *params) (id string, known bool, err error) {
	switch {
	case p.id == "" && p.address == "":
		return "", false, badRequest("Must specify either ?id with the server's ID or ?address with IP:port of peer to remove")
	case p.id != "" && p.address != "":
		return "", false, badRequest("Must specify only one of ?id or ?address")
	}
	c, err := h.backend.RaftConfiguration(p.partition)
	if err != nil {
		return "", false, err
	}
	for _, s := range c.Servers {
		if p.id != "" && s.ID == p.id || p.address != "" && s.Address == p.address {
			return s.ID, true, nil
		}
	}
	if p.address != "" {
		return "", false, failed(fmt.Sprintf("address %q was not found in the Raft configuration", p.address))
	}
	if h.memberLister != nil {
		all, _, err := h.memberLister.Members(r.Context(), p.partition, Stale)
		if err != nil {
			return "", false, err
		}
		for _, m := range all.Servers {
			if m.NodeID == p.id {
				return m.ID, slices.ContainsFunc(c.Servers, func(s api.RaftServer) bool { return s.ID == m.ID }), nil
			}
		}
	}
	return p.id, false, nil
}

// transferLeader transfers leadership, as in Consul. The target's ?id is optional.
func (h *handler) transferLeader(w http.ResponseWriter, r *http.Request, p *params) error {
	if h.transferrer == nil {
		return &statusError{http.StatusNotImplemented, "this node does not support leadership transfers"}
	}
	id := ""
	if p.id != "" || p.address != "" {
		var err error
		if id, _, err = h.serverID(r, p); err != nil {
			return err
		}
	}
	if err := h.transferrer.TransferLeader(r.Context(), p.partition, id); err != nil {
		return err
	}
	return writeJSON(w, api.LeaderTransfer{Success: true}, p.pretty)
}

// level reports the partition's format level, or raises it on PUT.
func (h *handler) level(w http.ResponseWriter, r *http.Request, p *params) error {
	if h.leveler == nil {
		return &statusError{http.StatusNotImplemented, "this node does not support format levels"}
	}
	if r.Method == http.MethodPut {
		if err := h.leveler.RaiseLevel(r.Context(), p.partition); err != nil {
			return err
		}
		return writeJSON(w, true, p.pretty)
	}
	level, err := h.leveler.Level(r.Context(), p.partition)
	if err != nil {
		return err
	}
	return writeJSON(w, level, p.pretty)
}

func (h *handler) settings(w http.ResponseWriter, r *http.Request, p *params) error {
	if r.Method == http.MethodGet {
		return writeJSON(w, h.backend.Settings(), p.pretty)
	}
	body, err := readBody(w, r, maxSettingsBody)
	if err != nil {
		return err
	}
	var change api.SettingsChange
	if err := decodeStrictly(body, &change); err != nil {
		return badRequest(`cannot parse the request body: %v: send {"settings": {"%s": "100ms"}}, with null for the default`,
			err, kv.SettingUnhealthyOpThreshold)
	}
	auditSettings(r.Context(), change.Settings)
	cmd := kv.Command{Op: kv.OpSettings, Settings: change.Settings}
	if err := cmd.Validate(); err != nil {
		return err
	}
	if err := h.keepConfigured(change.Settings); err != nil {
		return err
	}
	// Settings are stored in the partition "default", regardless of ?partition.
	res, err := h.data.Apply(r.Context(), "default", cmd)
	if err == nil {
		err = resultError(res)
	}
	if err != nil {
		return err
	}
	return writeJSON(w, true, p.pretty)
}

func (h *handler) stores(w http.ResponseWriter, r *http.Request, p *params) error {
	s := h.backend.Stores()
	if r.TLS != nil || originOf(r.Context()) != nil { // this route needs no token
		s.Config = nil
	}
	if s.Stores == nil {
		s.Stores = []api.Store{}
	}
	return writeJSON(w, s, p.pretty)
}

// SettingsOf converts the state machine's settings to their API form.
func SettingsOf(s kv.Settings, defaults map[string]string) api.Settings {
	return api.Settings{
		Settings: s.Effective(defaults),
		Set:      append([]string{}, slices.Sorted(maps.Keys(s.Set))...),
		Index:    s.Index,
	}
}
