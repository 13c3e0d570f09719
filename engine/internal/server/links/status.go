// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package links

import (
	"encoding/json"
	"net/http"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

const (
	// A server compares its status once for all client nodes. Readiness depends on the time, so no event could announce it.
	sampleInterval = 250 * time.Millisecond
	// sampleTimeout is how long that may take before the server counts as not ready. It still answers pings if it is stuck.
	sampleTimeout = 2 * time.Second
	// streamBytes is the memory of a stream and its handler.
	streamBytes = 20 << 10
)

// status returns what /_status/ready, /v1/status/leader and /v1/status/peers would.
func (h *handler) status() (s relay.Status) {
	s.Ready = !h.node.Drainer.Draining() && h.cfg.Server.Ready() == nil
	leader, _ := h.cfg.Server.LeaderAddress("default") // empty with an error
	s.HasLeader = leader != ""
	configuration, _ := h.cfg.Server.RaftConfiguration("default") // likewise
	for _, server := range configuration.Servers {
		s.Peers = append(s.Peers, server.Address)
	}
	provisional := h.node.Access.Provisional() // first, so that the strictest settings never pass for the actual ones
	switch on, allows := h.node.Access.On(); {
	case !on:
	case provisional:
		s.ACLsSuspected = true
	case allows:
		s.Policy = "allow"
	default:
		s.Policy = "deny"
	}
	return s
}

// serveStatus sends the status, and then its changes for relay.StatusTime.
func (h *handler) serveStatus(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet || r.ContentLength != 0 {
		http.Error(w, "the request must be a GET without a body", http.StatusBadRequest)
		return
	}
	account := admission.ConnOf(r.Context())
	holding, err := h.node.Admission.Ledger().TryHold(account.Peer, budget.Response, budget.Cost{Bytes: streamBytes}, account.Disconnect)
	if err != nil {
		w.WriteHeader(http.StatusTooManyRequests) // the node polls instead
		return
	}
	defer holding.Release()
	defer h.board.join()()
	end := time.NewTimer(relay.StatusTime)
	defer end.Stop()
	w.Header().Set("Content-Type", "application/jsonl")
	for h.cfg.Draining.Err() == nil {
		line, changed := h.board.read()
		if line != "" {
			send(w, line)
		}
		select {
		case <-changed:
		case <-h.cfg.Draining.Done():
		case <-end.C:
			return
		case <-r.Context().Done():
			return
		}
	}
	send(w, encode(relay.Status{Stopping: true}))
}

// send ignores errors, because they also cancel the request.
func send(w http.ResponseWriter, line string) {
	_, _ = w.Write([]byte(line))
	_ = http.NewResponseController(w).Flush()
}

func encode(s relay.Status) string {
	line, _ := json.Marshal(s) // strings and booleans only
	return string(line) + "\n"
}

// A board holds the encoded status. Its goroutine runs only while it has readers.
type board struct {
	sample func() relay.Status

	mu struct {
		sync.Mutex
		readers int
		line    string        // empty until the goroutine's first sample
		changed chan struct{} // closed and replaced with line
		stop    chan struct{} // closed when the last reader leaves
	}
}

func (b *board) join() (leave func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.readers++
	if b.mu.readers == 1 {
		b.mu.line = ""
		b.mu.changed = make(chan struct{})
		b.mu.stop = make(chan struct{})
		go b.run(b.mu.stop)
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.mu.readers--
		if b.mu.readers == 0 {
			close(b.mu.stop)
		}
	}
}

func (b *board) read() (line string, changed <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.line, b.mu.changed
}

func (b *board) run(stop chan struct{}) {
	post := func(s relay.Status) {
		line := encode(s)
		b.mu.Lock()
		defer b.mu.Unlock()
		if b.mu.stop == stop && b.mu.line != line {
			b.mu.line = line
			close(b.mu.changed)
			b.mu.changed = make(chan struct{})
		}
	}
	for {
		stuck := time.AfterFunc(sampleTimeout, func() { post(relay.Status{}) })
		s := b.sample()
		stuck.Stop()
		post(s)
		select {
		case <-alignedtick.Next(sampleInterval):
		case <-stop:
			return
		}
	}
}
