// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"errors"
	"net/http"
	"runtime/debug"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/publisher"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// serveViews upgrades a client node's connection, and serves its views until the node drains.
func (f *Frontend) serveViews(w http.ResponseWriter, r *http.Request, views *publisher.Publisher) {
	account := admission.ConnOf(r.Context())
	if refusal := account.Excess(); refusal != nil {
		account.Refuse(w, refusal)
		return
	}
	switch err := errors.Join(f.Draining().Err(), views.Admit(r.Context())); {
	case errors.Is(err, viewproto.ErrRefused):
		http.Error(w, err.Error(), viewproto.StatusRefused)
		return
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	conn, err := viewproto.Accept(w)
	if conn == nil {
		return
	}
	node := peernet.Caller(r.Context())
	go func() { // the handler returns, so that the HTTP server frees the buffers of the connection
		defer f.conns.Release(conn)
		defer conn.Close()
		defer func() { // as in a handler: the client node would send the same request to the next server
			if v := recover(); v != nil {
				f.log.Error("serving views panicked", "node", node, "panic", v, "stack", string(debug.Stack()))
			}
		}()
		if err == nil {
			err = views.Serve(f.Draining(), conn, node)
		}
		f.log.Debug("stopped updating the views of a client node", "node", node, "error", err)
	}()
}
