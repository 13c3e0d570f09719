// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"errors"
	"fmt"
	"net/http"
)

// ErrNotReady is returned, wrapped, by a node that cannot serve a request because it is starting, catching up or out of
// service. The request had no effect and may be sent to another node. 503, with NotReadyHeader.
var ErrNotReady = errors.New("this node is not ready")

// NotReadyHeader is "true" in the response for ErrNotReady. Other responses with status 503 do not have it.
const NotReadyHeader = "Holdfast-Not-Ready"

// ReadinessReporter is a Backend that reports whether it can serve. Any other Backend is ready until it drains.
type ReadinessReporter interface {
	// Ready returns nil while the node can serve reads and writes, and otherwise the reason. It does not block.
	// The reason is shown to clients that have no token.
	Ready() error
}

// ready serves /_status/ready.
func (h *handler) ready(w http.ResponseWriter, _ *http.Request, _ *params) error {
	w.Header().Set("Cache-Control", "no-store")
	select {
	case <-h.stopping:
		return fmt.Errorf("%w: it is shutting down", ErrNotReady)
	default:
	}
	if reporter, ok := h.backend.(ReadinessReporter); ok {
		if err := reporter.Ready(); errors.Is(err, ErrNotReady) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w: %w", ErrNotReady, err)
		}
	}
	w.Header()["Content-Type"] = textType
	_, _ = w.Write([]byte("ready\n")) // the client may have disconnected
	return nil
}
