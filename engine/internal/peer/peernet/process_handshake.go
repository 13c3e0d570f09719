// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bytes"
	"errors"
	"fmt"
	"net"
)

// A server that runs raft states its process in the preamble of a partition's fenced connections. If the acceptor does too, the
// handshake continues:
//
//	acceptor  the response 2 with a length of 0, and its process as a message
//	caller    one byte: callerAccepts or callerRefuses
//
// That byte shows the acceptor that the caller is alive, which a preamble that has waited in a queue does not. The caller sends
// its request right after it, so no round trip is added. An acceptor that does not run raft yet responds with 0.
const (
	processFollows = 2

	callerAccepts = 0
	callerRefuses = 1
)

// validFor reports whether a node may state the process.
func (p *process) validFor(node string) bool {
	const maxText = 512
	return p.ID != "" && NodeOf(p.Server) == node && len(p.ID)+len(p.Address) <= maxText
}

// ownProcess returns what this server states on a route, or nil.
func (m *Mux) ownProcess(r Route) *process {
	m.mu.Lock()
	defer m.mu.Unlock()
	h, runs := m.mu.routes[Route{KindRaft, r.Partition}]
	if !runs || !r.Kind.fenced() {
		return nil
	}
	return &process{Server: h.id, ID: m.processID, Address: m.address}
}

// screenCaller returns why the process in a preamble is refused, or nil.
func (m *Mux) screenCaller(p *preamble) error {
	if p.process == nil {
		return nil
	}
	return m.processes.screen(p.partition, *p.process, m.Reaches)
}

// identifyCaller is the acceptor's part of the handshake. It returns a handler whose connection is closed when the calling
// process is replaced.
func (m *Mux) identifyCaller(conn net.Conn, p *preamble, own *process, serve func(net.Conn, string)) (func(net.Conn, string), error) {
	after := m.processes.now()
	response := bytes.NewBuffer([]byte{processFollows, 0, 0})
	if err := WriteMessage(response, own); err != nil {
		return nil, err
	}
	verdict, err := exchange(conn, response.Bytes())
	switch {
	case err != nil:
		return nil, err
	case verdict == callerRefuses:
		return nil, m.yield(p.from)
	case verdict != callerAccepts:
		return nil, fmt.Errorf("%w: it responded with %x", errHandshake, verdict)
	}
	if err := m.callBack(p.partition, *p.process, after); err != nil {
		return nil, err
	}
	conns, err := m.processes.accept(p.partition, *p.process, after) // screenCaller informs it of a refusal when it retries
	return func(conn net.Conn, from string) {
		if conn, ok := conns.Add(conn); ok {
			serve(conn, from)
		}
	}, err
}

// identifyAcceptor is the caller's part of the handshake. It returns a connection that is closed when the accepting process is
// replaced.
func (m *Mux) identifyAcceptor(conn net.Conn, to Peer, partition string, after moment) (net.Conn, error) {
	node := NodeOf(to.ID)
	var p process
	if err := ReadMessage(conn, &p); err != nil {
		return nil, err
	}
	if !p.validFor(node) {
		return nil, fmt.Errorf("%w: it states no process of node %s", errHandshake, node)
	}
	var conns *ConnSet
	err := m.processes.screen(partition, p, m.Reaches)
	if err == nil && to.Addr != m.fixedAddress(node) {
		err = m.callBack(partition, p, after)
	}
	if err == nil {
		conns, err = m.processes.accept(partition, p, after)
	}
	if errors.Is(err, errReplacedProcess) {
		_, _ = conn.Write([]byte{callerRefuses}) // the next handshake repeats it
	}
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write([]byte{callerAccepts}); err != nil {
		return nil, err
	}
	tracked, ok := conns.Add(conn)
	if !ok {
		return nil, errOvertaken
	}
	return tracked, nil
}

// yield stops this process, which a node has refused, and returns the reason.
func (m *Mux) yield(to string) error {
	err := fmt.Errorf("%w: server %s has accepted another process as server %s. holdfast status shows its address. "+
		"Run only one of the two, and keep both directories", ErrCopy, to, m.node)
	if m.onCopy != nil {
		m.onCopy(err)
	}
	return err
}
