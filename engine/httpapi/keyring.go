// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"errors"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
)

var keyOps = map[string]gossip.KeyOp{
	http.MethodGet: gossip.ListKeys, http.MethodPost: gossip.InstallKey, http.MethodPut: gossip.UseKey, http.MethodDelete: gossip.RemoveKey,
}

// keyring serves /v1/operator/keyring for this datacenter.
func (h *handler) keyring(w http.ResponseWriter, r *http.Request, p *params) error {
	pool, op := h.pool(), keyOps[r.Method]
	if pool == nil {
		return errNoGossip
	}
	var req struct {
		Key string
		// Consul accepts these too. They affect only how a change is delivered.
		Token       string
		RelayFactor uint8
		LocalOnly   bool
	}
	if op != gossip.ListKeys {
		if err := readJSON(w, r, &req); err != nil {
			return err
		}
	}
	keyring, err := pool.Keyring(op, req.Key)
	switch {
	case errors.Is(err, gossip.ErrBadKey), errors.Is(err, gossip.ErrNoKeyring):
		return badRequest("%v", err)
	case err != nil:
		return err
	case op != gossip.ListKeys:
		w.WriteHeader(http.StatusOK)
		return nil
	}
	type entry struct {
		WAN                 bool
		Datacenter, Segment string
		gossip.Keyring
	}
	// Clients expect Consul's two pools. There is one here, so both entries describe it.
	all := []entry{{true, h.datacenter, "", keyring}, {false, h.datacenter, "", keyring}}
	if q := r.URL.Query(); q.Has("local-only") && q.Get("local-only") != "false" {
		all = all[1:]
	}
	return writeJSON(w, all, p.pretty)
}
