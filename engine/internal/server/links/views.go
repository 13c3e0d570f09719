// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package links

import (
	"errors"
	"io"
	"net/http"
	"runtime/debug"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// serveViews serves the views of a client node until the server drains.
func (h *handler) serveViews(w http.ResponseWriter, r *http.Request) {
	node := peernet.Caller(r.Context())
	switch err := errors.Join(h.cfg.Draining.Err(), h.cfg.Views.Admit(r.Context())); {
	case errors.Is(err, viewproto.ErrRefused):
		http.Error(w, err.Error(), viewproto.StatusRefused)
		return
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer func() { // the server of the streams would log it only at the level debug
		if v := recover(); v != nil {
			h.node.Logger.Error("serving views panicked", "node", node, "panic", v, "stack", string(debug.Stack()))
		}
	}()
	conn := stream{Reader: r.Body, ResponseController: http.NewResponseController(w), w: w, reset: admission.ConnOf(r.Context()).Disconnect}
	err := h.cfg.Views.Serve(h.cfg.Draining, conn, node)
	h.node.Logger.Debug("stopped updating the views of a client node", "node", node, "error", err)
}

// A stream implements publisher.Conn with a request and its response.
type stream struct {
	io.Reader
	*http.ResponseController
	w     io.Writer
	reset func()
}

// Write implements io.Writer.
func (s stream) Write(b []byte) (int, error) {
	n, err := s.w.Write(b)
	if err != nil {
		return n, err
	}
	return n, s.Flush()
}

// Close implements io.Closer.
func (s stream) Close() error {
	s.reset()
	return nil
}
