// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lineage"
)

// A connection between servers begins with a preamble, which says what it is
// for; the acceptor answers before anything else is sent, so that a foreign
// cluster is refused with words, and refused before raft sees a byte of it.
//
//	preamble  0        4         5      6
//	         ┌────────┬─────────┬──────┬────────┬────────────┬───────────┬──────┬────┐
//	         │ "HFRP" │ version │ kind │ length │ cluster id │ partition │ from │ to │
//	         │        │ 1       │ 1    │ 2, LE  │ str        │ str       │ str  │ str│
//	         └────────┴─────────┴──────┴────────┴────────────┴───────────┴──────┴────┘
//
//	answer    0         1
//	         ┌─────────┬────────┬──────┐
//	         │ 0 taken │ length │ text │   text is empty when taken
//	         │ 1 refused│ 2, LE │      │
//	         └─────────┴────────┴──────┘
//
// str is one length byte and that many bytes; length counts all four. from is the
// caller's node, to the ID of the server that it looks for; a hello is for a node, and gossip
// for a node or, where to is empty, for whoever is there.
//
// In version 2 the caller's lineage.ID follows, as JSON, and length includes it. Version 1 means the zero ID, so servers
// that know only version 1 connect to clusters that they bootstrapped and that were never recovered, and to no others.
const (
	preambleMagic   = "HFRP"
	preambleVersion = 1
	lineageVersion  = 2
	preambleHeader  = len(preambleMagic) + 4

	handshakeTimeout = 3 * time.Second
	// maxHandshakes bounds what strangers can make us hold.
	maxHandshakes = 256
)

// connKind is what a connection is for. The values cross the wire.
type connKind byte

const (
	connRaft    connKind = 1
	connForward connKind = 2
	connHello   connKind = 3 // hello.go
	connHTTP    connKind = 4 // carry.go
	connGossip  connKind = 5 // gossip.go; of no partition
	connAPI     connKind = 6 // passed.go; of no partition
	connGather  connKind = 7 // gather.go; of no partition
	connAppend  connKind = 8 // appends.go
)

// open tells whether any node of the cluster may ask for a connection of the kind, and of whoever has the address: a
// node that is no server, and one that is known by its address alone.
func (k connKind) open() bool { return k == connGossip || k.asks() }

// asks tells whether somebody who does not know the cluster's ID may ask for a connection of the kind, to find out.
func (k connKind) asks() bool { return k == connAPI || k == connGather }

// fenced reports whether a connection of the kind requires the same lineage on both sides.
func (k connKind) fenced() bool { return !k.open() && k != connHello }

// preamble is the meaning of the first bytes.
type preamble struct {
	kind                           connKind
	clusterID, partition, from, to string
	lineage                        lineage.ID
}

func (p *preamble) append(b []byte) ([]byte, error) {
	b = append(b, preambleMagic...)
	b = append(b, preambleVersion, byte(p.kind), 0, 0)
	start := len(b)
	for _, s := range []string{p.clusterID, p.partition, p.from, p.to} {
		if len(s) > 255 {
			return nil, fmt.Errorf("%q is too long for a preamble: 255 bytes at most", s)
		}
		b = append(append(b, byte(len(s))), s...)
	}
	if !p.lineage.IsZero() {
		id, err := json.Marshal(p.lineage)
		if err != nil {
			return nil, err
		}
		b[start-4] = lineageVersion
		b = append(b, id...)
	}
	binary.LittleEndian.PutUint16(b[start-2:], uint16(len(b)-start))
	return b, nil
}

// readPreamble reads exactly the preamble, so that what follows it is still
// in the connection.
func readPreamble(r io.Reader) (preamble, error) {
	var head [preambleHeader]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return preamble{}, err
	}
	switch n := len(preambleMagic); {
	case string(head[:n]) != preambleMagic:
		return preamble{}, fmt.Errorf("%w: it begins with %q", errHandshake, head[:n])
	case head[n] != preambleVersion && head[n] != lineageVersion:
		return preamble{}, fmt.Errorf("%w: version %d, this node knows %d", errHandshake, head[n], lineageVersion)
	}
	p := preamble{kind: connKind(head[len(preambleMagic)+1])}
	b := make([]byte, binary.LittleEndian.Uint16(head[preambleHeader-2:]))
	if _, err := io.ReadFull(r, b); err != nil {
		return preamble{}, err
	}
	for _, s := range []*string{&p.clusterID, &p.partition, &p.from, &p.to} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return preamble{}, fmt.Errorf("%w: the preamble is cut off", errHandshake)
		}
		*s, b = string(b[1:1+int(b[0])]), b[1+int(b[0]):]
	}
	if head[len(preambleMagic)] == lineageVersion {
		if err := json.Unmarshal(b, &p.lineage); err != nil {
			return preamble{}, fmt.Errorf("%w: the lineage in a preamble of version 2: %w", errHandshake, err)
		}
	} else if len(b) != 0 {
		return preamble{}, fmt.Errorf("%w: the preamble is too long", errHandshake)
	}
	return p, nil
}

// mux shares one listener among raft and forwarding of all partitions.
type mux struct {
	ln       net.Listener
	network  Network
	security Security // nil without TLS
	node     string
	log      hclog.Logger

	slots chan struct{} // one per handshake under way; depth maxHandshakes; never closed
	wg    sync.WaitGroup

	mu struct {
		sync.Mutex
		clusterID string // empty while a client does not know it
		routes    map[route]handler
		fences    map[string]*fence     // by partition
		conns     map[net.Conn]struct{} // in their handshake
		told      map[string]time.Time  // when a refusal was last logged, by its reason
		nodes     map[string]bool       // names of the servers that the cluster is to have
		closed    bool
	}
}

type route struct {
	kind      connKind
	partition string
}

// A handler takes the connections of a route, for the server of an ID.
type handler struct {
	id   string
	take func(conn net.Conn, from string)
}

func newMux(ln net.Listener, network Network, cfg *Config) *mux {
	m := &mux{
		ln: ln, network: network, node: cfg.Node,
		security: cfg.Security, log: cfg.Logger.Named("server"),
		slots: make(chan struct{}, maxHandshakes),
	}
	m.mu.clusterID = cfg.ClusterID
	m.know(cfg.Servers)
	m.mu.routes = make(map[route]handler)
	m.mu.fences = make(map[string]*fence)
	m.mu.conns = make(map[net.Conn]struct{})
	return m
}

// cluster is the ID of the cluster that the node belongs to.
func (m *mux) cluster() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.clusterID
}

// belong has the node belong to a cluster, once it has found one.
func (m *mux) belong(clusterID string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.clusterID = clusterID
}

// know has the mux take calls from these servers, and from no others, where callers prove who they are.
func (m *mux) know(servers []contract.Server) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.nodes = make(map[string]bool, len(servers))
	for _, s := range servers {
		m.mu.nodes[s.Name] = true
	}
}

// handle sends connections of a kind that look for the server id to fn, which owns
// them and must not block.
func (m *mux) handle(r route, id string, fn func(conn net.Conn, from string)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.routes[r] = handler{id, fn}
}

// guard puts the connections of a partition behind a fence.
func (m *mux) guard(partition string, f *fence) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.fences[partition] = f
}

// serve accepts until close.
func (m *mux) serve() {
	m.wg.Go(func() {
		for delay := time.Duration(0); ; {
			conn, err := m.ln.Accept()
			if err != nil {
				if m.isClosed() || errors.Is(err, net.ErrClosed) {
					return
				}
				// Most likely out of file descriptors: wait for some to be closed.
				delay = min(max(2*delay, 5*time.Millisecond), time.Second)
				m.log.Error("accepting a connection failed", "error", err, "retry_in", delay)
				time.Sleep(delay)
				continue
			}
			delay = 0
			select {
			case m.slots <- struct{}{}:
				m.wg.Go(func() { m.greet(conn); <-m.slots })
			default:
				_ = conn.Close() // too many strangers at the door
			}
		}
	})
}

func (m *mux) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.closed
}

// greet reads the preamble, answers, and hands the connection on.
func (m *mux) greet(conn net.Conn) {
	m.mu.Lock()
	if m.mu.closed {
		m.mu.Unlock()
		_ = conn.Close()
		return
	}
	m.mu.conns[conn] = struct{}{}
	m.mu.Unlock()

	fn, from, err := m.handshake(conn)

	m.mu.Lock()
	delete(m.mu.conns, conn)
	closed := m.mu.closed
	tell := err != nil && !errors.Is(err, io.EOF) && !closed && m.newsLocked(err.Error())
	m.mu.Unlock()
	if err != nil || closed {
		if tell {
			m.log.Warn("a connection was refused", "from", conn.RemoteAddr(), "error", err)
		}
		_ = conn.Close()
		return
	}
	fn(conn, from)
}

// A peer that is refused tries again all the time: the same reason is logged once in
// tellEvery. maxTold bounds what strangers can make us remember.
const (
	tellEvery = 10 * time.Minute
	maxTold   = 64
)

// newsLocked tells whether the reason of a refusal was not logged lately. The caller holds m.mu.
func (m *mux) newsLocked(reason string) bool {
	if time.Since(m.mu.told[reason]) < tellEvery {
		return false
	}
	if m.mu.told == nil || len(m.mu.told) >= maxTold {
		m.mu.told = make(map[string]time.Time)
	}
	m.mu.told[reason] = time.Now()
	return true
}

func (m *mux) handshake(conn net.Conn) (fn func(net.Conn, string), from string, err error) {
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, "", err
	}
	p, err := readPreamble(conn)
	if err == nil {
		err = m.recognize(conn, &p)
	}
	if err == nil {
		fn, err = m.admit(&p)
	} else if !errors.Is(err, errHandshake) && !errors.Is(err, errImpostor) {
		return nil, "", err
	}
	answer := []byte{0, 0, 0}
	if err != nil {
		text := err.Error()
		answer[0] = 1
		binary.LittleEndian.PutUint16(answer[1:], uint16(len(text)))
		answer = append(answer, text...)
	}
	if _, werr := conn.Write(answer); err == nil && werr != nil {
		err = werr
	}
	if err != nil {
		return nil, "", err
	}
	return fn, p.from, conn.SetDeadline(time.Time{})
}

// recognize refuses a caller that says it is another node than it proved to be.
// It says nothing where callers prove nothing.
func (m *mux) recognize(conn net.Conn, p *preamble) error {
	c, ok := conn.(proven)
	if !ok {
		return nil
	}
	name, err := c.Node()
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errImpostor, err)
	case name != p.from:
		return fmt.Errorf("%w: the certificate is that of node %q, the caller says it is %q", errImpostor, name, p.from)
	case p.kind.open():
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.nodes[name] {
		return nil
	}
	return fmt.Errorf("%w: node %q is not in the list of servers of node %q", errImpostor, name, m.node)
}

func (m *mux) admit(p *preamble) (func(net.Conn, string), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if p.clusterID != m.mu.clusterID && (p.clusterID != "" || !p.kind.asks()) {
		return nil, fmt.Errorf("node %s belongs to the cluster with id %q, the caller %q to %q", m.node, m.mu.clusterID, p.from, p.clusterID)
	}
	h, ok := m.mu.routes[route{p.kind, p.partition}]
	switch {
	case !ok:
		return nil, fmt.Errorf("node %s has no partition %q (connection kind %d)", m.node, p.partition, p.kind)
	case p.to != h.id && (p.to != "" || !p.kind.open()):
		return nil, fmt.Errorf("this is server %q, the caller %q looks for %q: an address is wrong, or the store that was here is gone", h.id, p.from, p.to)
	}
	f := m.mu.fences[p.partition]
	if f == nil || !p.kind.fenced() {
		return h.take, nil
	}
	allowed, err := f.incoming(p.lineage)
	return func(conn net.Conn, from string) {
		if conn, err := allowed.track(conn); err == nil {
			h.take(conn, from)
		}
	}, err
}

// permitFor returns the permit for an outgoing connection.
func (m *mux) permitFor(r route) (permit, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.mu.fences[r.partition]; f != nil && r.kind.fenced() {
		return f.outgoing()
	}
	return permit{}, nil
}

// dial connects to another server and agrees with it on what for.
func (m *mux) dial(ctx context.Context, to peer, r route) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	allowed, err := m.permitFor(r)
	if err != nil {
		return nil, err
	}
	conn, err := m.network.Dial(ctx, to.addr)
	if err != nil {
		return nil, err
	}
	if m.security != nil {
		if conn, err = prove(ctx, conn, m.security, nodeOf(to.id)); err != nil {
			return nil, fmt.Errorf("TLS with node %s at %s: %w", nodeOf(to.id), to.addr, err)
		}
	}
	if err := m.introduce(conn, to, r, allowed.id); err != nil {
		_ = conn.Close() // the error to tell is the handshake's
		return nil, fmt.Errorf("connecting to %s: %w", to.addr, err)
	}
	return allowed.track(conn)
}

func (m *mux) introduce(conn net.Conn, to peer, r route, id lineage.ID) error {
	p := preamble{kind: r.kind, clusterID: m.cluster(), partition: r.partition, from: m.node, to: to.id, lineage: id}
	b, err := p.append(nil)
	if err != nil {
		return err
	}
	if err := conn.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return err
	}
	if _, err := conn.Write(b); err != nil {
		return err
	}
	var answer [3]byte
	if _, err := io.ReadFull(conn, answer[:]); err != nil {
		return err
	}
	switch n := binary.LittleEndian.Uint16(answer[1:]); {
	case answer[0] == 0 && n == 0:
	case answer[0] == 1:
		text := make([]byte, n)
		if _, err := io.ReadFull(bufio.NewReader(conn), text); err != nil {
			return err
		}
		return fmt.Errorf("%w: %s", errForeign, text)
	default:
		return fmt.Errorf("%w: it answered %x", errHandshake, answer)
	}
	return conn.SetDeadline(time.Time{})
}

// close stops accepting, ends handshakes and waits for them. Connections that
// were handed on are their owners'.
func (m *mux) close() {
	m.mu.Lock()
	m.mu.closed = true
	for conn := range m.mu.conns {
		_ = conn.Close() // its handshake sees the error
	}
	m.mu.Unlock()
	if m.ln != nil { // nil if the start failed early
		_ = m.ln.Close() // nothing is lost with a listener
	}
	m.wg.Wait()
}
