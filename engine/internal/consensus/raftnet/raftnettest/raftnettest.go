// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package raftnettest connects raft transports in memory, for tests on virtual time.
package raftnettest

import (
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Pipes is a raft.StreamLayer in memory.
type Pipes struct {
	name     string
	To       *Pipes        // the stream that Dial reaches
	accepted chan net.Conn // from Dial; unbuffered; never closed
	done     chan struct{} // closed by Close
}

// NewPipes returns a stream that dials itself until To is changed.
func NewPipes(name string) *Pipes {
	p := &Pipes{name: name, accepted: make(chan net.Conn), done: make(chan struct{})}
	p.To = p
	return p
}

// Dial implements raft.StreamLayer.
func (p *Pipes) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.To.accepted <- far:
		return near, nil
	case <-p.To.done:
		return nil, net.ErrClosed
	}
}

// Accept implements net.Listener.
func (p *Pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.accepted:
		return c, nil
	case <-p.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (p *Pipes) Close() error { close(p.done); return nil }

// Addr implements net.Listener.
func (p *Pipes) Addr() net.Addr { return peernet.Addr(p.name) }

// Header returns the header of a request from a server.
func Header(from string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(from), Addr: []byte(from)}
}
