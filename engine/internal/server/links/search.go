// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package links

import (
	"encoding/json"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

// maxMove limits the size of a node's report of its move.
const maxMove = 1 << 10

// serveMove receives a request for relay.MovePath.
func (h *handler) serveMove(w http.ResponseWriter, r *http.Request) {
	var move belonging.Move
	err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxMove)).Decode(&move)
	if err != nil || r.Method != http.MethodPut || !move.IsValid() {
		http.Error(w, "invalid request for "+relay.MovePath, http.StatusBadRequest)
		return
	}
	h.cfg.OnMove(peernet.Caller(r.Context()), move)
}

// serveAddresses responds to a request for relay.AddressesPath.
func (h *handler) serveAddresses(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(h.cfg.Addresses()) // the node asks again
}
