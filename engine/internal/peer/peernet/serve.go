// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/tlsgate"
)

// Listen opens the server port, with TLS if it is configured. Each call before Serve adds an address.
func (m *Mux) Listen(address string) error {
	ln, err := m.network.Listen(address)
	if err != nil {
		return err
	}
	m.AddListener(ln)
	return nil
}

// AddListener is Listen for a listener that the caller has opened. The Mux closes it.
func (m *Mux) AddListener(ln net.Listener) { m.listeners = append(m.listeners, m.wrap(ln)) }

// wrap adds the limits of the server port and TLS to a listener.
func (m *Mux) wrap(ln net.Listener) net.Listener {
	if m.security != nil || m.proof != NoProof {
		ln = tlsgate.Listen(ln, tlsgate.Options{Gate: m.gate, Ledger: m.ledger, Timeout: HandshakeTimeout, Exempt: m.skipsQueue})
	}
	if m.security == nil {
		return m.handshakes.Listen(ln)
	}
	return &securedListener{m.handshakes.Listen(ln), fullRecords(m.listenerTLS()), m.security}
}

// Addr returns the first address that Listen has bound.
func (m *Mux) Addr() net.Addr { return m.listeners[0].Addr() }

// Serve accepts connections in the background until Close. It also ends a Pause.
func (m *Mux) Serve() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.paused != nil {
		close(m.mu.paused)
		m.mu.paused = nil
	}
	if m.mu.serving {
		return
	}
	m.mu.serving = true
	for _, ln := range m.listeners {
		m.serve(ln)
	}
}

// Pause makes callers wait until the next Serve, so that none is rejected while the node installs its handlers.
func (m *Mux) Pause() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.paused == nil {
		m.mu.paused = make(chan struct{})
	}
}

// awaitServe returns when the Mux is not paused, or is closed.
func (m *Mux) awaitServe() {
	m.mu.Lock()
	paused := m.mu.paused
	m.mu.Unlock()
	if paused == nil {
		return
	}
	select {
	case <-paused:
	case <-m.ctx.Done():
	}
}

// ServeOnly is Serve for a node that is not running. It closes connections of other kinds without a response, because a
// caller takes a rejection for a sign that the server is running.
func (m *Mux) ServeOnly(kind Kind) {
	m.only = kind
	m.Serve()
}

func (m *Mux) serve(ln net.Listener) {
	m.wg.Go(func() {
		for delay := time.Duration(0); ; {
			conn, err := ln.Accept()
			if err != nil {
				if m.isClosed() || errors.Is(err, net.ErrClosed) {
					return
				}
				// Most likely out of file descriptors: wait for some to be closed.
				delay = min(max(2*delay, 5*time.Millisecond), time.Second)
				m.log.Error("could not accept a connection", "error", err, "retry_in", delay)
				time.Sleep(delay)
				continue
			}
			delay = 0
			m.wg.Go(func() { m.accept(conn) })
		}
	})
}

func (m *Mux) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.closed
}
