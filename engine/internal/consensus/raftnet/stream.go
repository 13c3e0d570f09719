// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// stream is raft's StreamLayer over a peernet.Endpoint. It tracks every connection, because closing raft's transport leaves
// accepted connections open, with their goroutines blocked in a read.
type stream struct {
	endpoint  *peernet.Endpoint
	advertise net.Addr
	accepted  chan net.Conn // from the mux; depth 8; never closed
	ctx       context.Context
	cancel    context.CancelFunc // called by Close
	conns     peernet.ConnSet
	inbound   atomic.Pointer[peernet.ConnSet] // the accepted ones among conns
}

// NewStream registers the raft connections of a server with its endpoint.
func NewStream(endpoint *peernet.Endpoint, self peernet.Peer) raft.StreamLayer {
	s := newStream(endpoint, self.Addr)
	endpoint.Handle(peernet.KindRaft, self.ID, func(conn net.Conn, _ string) { s.receive(conn) })
	return s
}

func newStream(endpoint *peernet.Endpoint, address string) *stream {
	s := &stream{endpoint: endpoint, advertise: peernet.Addr(address), accepted: make(chan net.Conn, 8)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.inbound.Store(new(peernet.ConnSet))
	return s
}

// receive takes ownership of a peer's connection, and passes it to Accept.
func (s *stream) receive(conn net.Conn) {
	tracked, ok := s.conns.Add(conn)
	if ok {
		tracked, ok = s.inbound.Load().Add(tracked)
	}
	if !ok {
		return
	}
	select {
	case s.accepted <- tracked:
	case <-s.ctx.Done():
		_ = tracked.Close()
	}
}

// Dial implements raft.StreamLayer. The address is a result of target.
func (s *stream) Dial(to raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.ctx, timeout)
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
	case <-s.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It also closes every connection and aborts every Dial, because raft's shutdown waits for
// its requests, including those to unreachable servers.
func (s *stream) Close() error {
	s.conns.Close()
	s.cancel()
	return nil
}

// hangUp closes the accepted connections. Their peers connect again with their next request.
func (s *stream) hangUp() { s.inbound.Swap(new(peernet.ConnSet)).Close() }

// A snapshotReader gives up a snapshot whose sender has been silent for raftTimeout. Raft reads a snapshot in its main
// loop, without a deadline. If the leader is cut off during the transfer, the server would otherwise neither vote nor
// follow another leader until the connection breaks.
type snapshotReader struct {
	io.Reader
	// hangUp must make Read fail. Raft does not tell which connection carries a request, so it closes them all.
	hangUp func()
}

// Read implements io.Reader.
func (r snapshotReader) Read(p []byte) (int, error) {
	defer time.AfterFunc(raftTimeout, r.hangUp).Stop()
	return r.Reader.Read(p)
}

// Addr implements net.Listener. It returns the advertised address.
func (s *stream) Addr() net.Addr { return s.advertise }

// target encodes a peer as ID@address, because raft's transport passes only one string to its stream.
func target(id raft.ServerID, addr raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + addr
}

// peerOf reverses target.
func peerOf(t raft.ServerAddress) peernet.Peer {
	id, addr, _ := strings.Cut(string(t), "@")
	return peernet.Peer{ID: id, Addr: addr}
}
