// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// stream is raft's StreamLayer over the mux. It keeps every connection, for
// raft's transport, when it is closed, leaves those that it accepted open and
// their goroutines waiting in a read.
type stream struct {
	endpoint  *peernet.Endpoint
	advertise net.Addr
	accepted  chan net.Conn // from the mux; depth 8; never closed
	done      chan struct{} // closed by Close
	conns     peernet.ConnSet
}

var _ raft.StreamLayer = (*stream)(nil)

// NewStream registers the raft connections of a server with its endpoint.
func NewStream(endpoint *peernet.Endpoint, self peernet.Peer) *stream {
	s := &stream{
		endpoint: endpoint, advertise: peernet.Addr(self.Addr),
		accepted: make(chan net.Conn, 8), done: make(chan struct{}),
	}
	endpoint.Handle(peernet.KindRaft, self.ID, func(conn net.Conn, _ string) {
		tracked, ok := s.conns.Add(conn)
		if !ok {
			return
		}
		select {
		case s.accepted <- tracked:
		case <-s.done:
			_ = tracked.Close()
		}
	})
	return s
}

// Dial implements raft.StreamLayer. It is given a target.
func (s *stream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := s.endpoint.Dial(ctx, peerOf(to), peernet.KindRaft)
	if err != nil {
		return nil, err
	}
	tracked, ok := s.conns.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return tracked, nil
}

// Accept implements net.Listener.
func (s *stream) Accept() (net.Conn, error) {
	select {
	case conn := <-s.accepted:
		return conn, nil
	case <-s.done:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener; it closes every connection too.
func (s *stream) Close() error {
	if s.conns.Close() {
		close(s.done)
	}
	return nil
}

// Addr implements net.Listener: what the peers call this server.
func (s *stream) Addr() net.Addr { return s.advertise }

// target is the peer as raft's transport hands it to its stream, which gets one
// string alone: ID@address.
func target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + addr
}

// peerOf takes a target apart.
func peerOf(t raft.ServerAddress) peernet.Peer {
	id, addr, _ := strings.Cut(string(t), "@")
	return peernet.Peer{ID: id, Addr: addr}
}
