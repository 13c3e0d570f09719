// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/tlsgate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

const (
	// HandshakeTimeout limits dialing, TLS and the preamble.
	HandshakeTimeout = 3 * time.Second
)

var (
	// ErrRejected means that the peer refused the handshake. Releases before 0.4.0 also respond so in place of ErrOtherNode.
	ErrRejected = errors.New("the peer refused the connection")
	// ErrOtherNode means that the address belongs to another node, or to one of another cluster. Unlike ErrRejected, it is no
	// evidence about the expected node.
	ErrOtherNode = errors.New("the peer refused the connection")
	// ErrNoCluster is the ErrOtherNode of a server that is still looking for its cluster.
	ErrNoCluster = fmt.Errorf("%w, because it has not joined a cluster yet", ErrOtherNode)

	errPaused    = errors.New("the node is joining its cluster")
	errHandshake = errors.New("the peer does not speak Holdfast's protocol")
)

// A Mux shares the server port among all protocols and partitions.
type Mux struct {
	listeners []net.Listener
	network   Network
	security  Security // nil without TLS
	revoker   Revoker  // may be nil
	node      string
	log       hclog.Logger

	address, processID string      // of this process
	processes          processes   // of the other servers; its lock precedes mu
	fixedAddresses     atomic.Bool // see FixAddresses
	unlistedHellos     atomic.Bool
	knowsLineages      sync.Map // has the names of nodes
	onCopy             func(error)
	timeOfDay          func() time.Time

	enrollment atomic.Pointer[Enrollment] // nil unless the node issues certificates
	only       Kind                       // set by ServeOnly

	handshakes, gossip *portlimit.Pool
	gate               *cpugate.Gate
	ledger             *budget.Ledger
	wg                 sync.WaitGroup

	// Enrollments count separately, because a node of an earlier release checks its certificate after every refusal.
	connecting, enrolling *tlsgate.Crowd

	ctx    context.Context // of paths and tunnels
	cancel context.CancelFunc
	// servesAPI is canceled once KindAPI has a handler, or with ctx.
	servesAPI     context.Context
	markServesAPI context.CancelFunc

	mu struct {
		sync.Mutex
		clusterID string // empty until the node has found its cluster
		routes    map[Route]handler
		fences    map[string]*Fence     // by partition
		conns     map[net.Conn]struct{} // in their handshake
		logged    map[string]time.Time  // when a refusal was last logged, by its reason
		nodes     map[string]bool       // names of the expected servers
		servers   []contract.Server
		addresses map[budget.Client]bool // of the servers; replaced, and never changed
		callers   map[budget.Client]caller
		paths     map[Peer]*path    // to the other servers, by name and address; nil before WatchPaths
		strangers []contract.Server // see TakeStrangers
		serving   bool
		paused    chan struct{} // set by Pause, and closed and cleared by Serve
		closed    bool
	}
}

// A Route selects the handler of a connection.
type Route struct {
	Kind      Kind
	Partition string
}

// A handler receives the connections of a route that are addressed to id.
type handler struct {
	id    string
	serve func(conn net.Conn, from string)
}

// Options configure a Mux.
type Options struct {
	Node      string
	ClusterID string // empty until the node has found its cluster
	Servers   []contract.Server
	Network   Network
	Security  Security // nil without TLS
	Revoker   Revoker  // may be nil
	Logger    hclog.Logger
	// Ledger is charged for handshakes and for the gossip of client nodes. It may be nil.
	Ledger *budget.Ledger
	// Gate is where the TLS handshakes of addresses other than those of servers take turns. It may be nil.
	Gate *cpugate.Gate
	// Descriptors is the process's limit of open files, or 0 if it has none.
	Descriptors int
	// Address is where other servers reach this one.
	Address string
	// OnCopy receives an ErrCopy if another server refuses this process, which must then exit. It may be nil, and must not block.
	OnCopy func(error)
	// TimeOfDay is the clock that is compared with those of the other servers; time.Now by default.
	TimeOfDay func() time.Time
}

// NewMux returns a Mux that can dial. It accepts connections after Listen and Serve.
func NewMux(o Options) *Mux {
	m := &Mux{
		network: o.Network, node: o.Node, security: o.Security, revoker: o.Revoker, log: o.Logger.Named("server"),
		handshakes: newHandshakePool(&o), gossip: newGossipPool(&o), gate: o.Gate, ledger: o.Ledger,
		address: o.Address, processID: rand.Text(), onCopy: o.OnCopy, timeOfDay: o.TimeOfDay,
		connecting: tlsgate.NewCrowd(), enrolling: tlsgate.NewCrowd(),
	}
	if m.timeOfDay == nil {
		m.timeOfDay = time.Now
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.servesAPI, m.markServesAPI = context.WithCancel(m.ctx)
	m.mu.clusterID = o.ClusterID
	m.SetServers(o.Servers)
	m.mu.routes = make(map[Route]handler)
	m.mu.fences = make(map[string]*Fence)
	m.mu.conns = make(map[net.Conn]struct{})
	return m
}

// ClusterID returns the ID of the node's cluster, or the empty string if it is not known yet.
func (m *Mux) ClusterID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.clusterID
}

// SetClusterID records the cluster that the node has found.
func (m *Mux) SetClusterID(clusterID string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.clusterID = clusterID
}

// SetServers sets the list of servers. Tunnels may lead only to these nodes. With TLS, only they may connect as servers.
func (m *Mux) SetServers(servers []contract.Server) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.nodes = make(map[string]bool, len(servers))
	for _, s := range servers {
		m.mu.nodes[s.Name] = true
	}
	m.mu.servers = slices.Clone(servers)
	m.mu.addresses = addressesOf(servers)
	m.handshakes.Favor(m.mu.addresses)
	m.updatePathsLocked()
}

// Handle passes the connections of a route that are addressed to id to fn, which owns them and must not block.
func (m *Mux) Handle(r Route, id string, fn func(conn net.Conn, from string)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.routes[r] = handler{id, fn}
	if r.Kind == KindAPI {
		m.markServesAPI()
	}
}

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
	if m.security == nil {
		return m.handshakes.Listen(ln)
	}
	ln = tlsgate.Listen(ln, tlsgate.Options{Gate: m.gate, Ledger: m.ledger, Timeout: HandshakeTimeout, Exempt: m.skipsQueue})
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
// caller takes a rejection for a running server of an older version.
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

// accept performs the handshake and passes the connection to its handler.
func (m *Mux) accept(conn net.Conn) {
	m.mu.Lock()
	if m.mu.closed {
		m.mu.Unlock()
		_ = conn.Close()
		return
	}
	m.mu.conns[conn] = struct{}{}
	m.mu.Unlock()

	m.awaitServe()
	slotOf(conn).ChargeReads()
	fn, from, err := m.handshake(conn)

	m.mu.Lock()
	delete(m.mu.conns, conn)
	closed := m.mu.closed
	shouldLog := err != nil && !errors.Is(err, io.EOF) && !closed && m.shouldLogLocked(reasonOf(err))
	m.mu.Unlock()
	if err != nil || closed {
		if shouldLog {
			m.log.Warn("a connection was refused", "from", conn.RemoteAddr(), "error", err)
		}
		_ = conn.Close()
		return
	}
	fn(conn, from)
}

func (m *Mux) handshake(conn net.Conn) (fn func(net.Conn, string), from string, err error) {
	if err := conn.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return nil, "", err
	}
	if m.enrolls(conn) {
		(*m.enrollment.Load()).Serve(m.ctx, conn)
		return nil, "", io.EOF // nothing follows
	}
	p, err := readPreamble(conn)
	if m.only != 0 && p.kind != m.only {
		return nil, "", io.EOF
	}
	if err == nil {
		err = m.authenticate(conn, &p)
	}
	if err == nil {
		err = m.awaitAPI(conn, &p)
	}
	if err == nil {
		fn, err = m.admit(&p)
	} else if !errors.Is(err, errHandshake) && !errors.Is(err, ErrImpostor) {
		return nil, "", err
	}
	if errors.Is(err, errPaused) { // the pause began during the handshake
		return nil, "", io.EOF
	}
	if err == nil {
		err = m.screenCaller(&p)
	}
	switch own := m.ownProcess(Route{p.kind, p.partition}); {
	case err != nil:
		text := err.Error()
		response := binary.LittleEndian.AppendUint16([]byte{1}, uint16(len(text)))
		response = append(response, text...)
		_, _ = conn.Write(append(response, byte(m.refusalOf(&p, err)))) // the refusal is returned
	case p.process != nil && own != nil:
		fn, err = m.identifyCaller(conn, &p, own, fn)
	default:
		_, err = conn.Write([]byte{0, 0, 0})
	}
	if err != nil {
		return nil, "", err
	}
	m.recordCaller(conn, &p)
	return m.charged(&p, fn), p.from, conn.SetDeadline(time.Time{})
}

// AcceptUnlistedHellos lets a node with a server's certificate send a hello although it is not in the list of servers. The handler
// must check Endpoint.Trusts.
func (m *Mux) AcceptUnlistedHellos() { m.unlistedHellos.Store(true) }

// authenticate checks that the caller is the node in its certificate, and a server if the kind requires one. Without TLS it
// accepts every caller.
func (m *Mux) authenticate(conn net.Conn, p *preamble) error {
	c, ok := conn.(authenticated)
	if !ok {
		return nil
	}
	name, err := c.Node()
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrImpostor, err)
	case name != "" && name != p.from:
		return fmt.Errorf("%w: the certificate belongs to node %q, but the caller identifies itself as %q", ErrImpostor, name, p.from)
	}
	server := c.MayServe()
	m.mu.Lock()
	listed := m.mu.nodes[p.from]
	m.mu.Unlock()
	switch {
	case !server && (!p.kind.forClientNodes() || listed && name == ""): // a shared certificate cannot use a server's name
		return fmt.Errorf("%w: node %q: %w", ErrImpostor, p.from, errClientNode)
	case !listed && !p.kind.open() && (p.kind != KindHello || !m.unlistedHellos.Load()):
		m.mu.Lock()
		m.noteStrangerLocked(p)
		m.mu.Unlock()
		return fmt.Errorf("%w: node %q is not in the list of servers of node %q", ErrImpostor, p.from, m.node)
	}
	if err := m.revoker.admitNode(conn, p.from); err != nil { // the refused node logs this text
		return fmt.Errorf("%w: %w. Withdraw the revocation with holdfast tls revoke -undo, or give the node a new key and a name that is not revoked", ErrImpostor, err)
	}
	return nil
}

func (m *Mux) admit(p *preamble) (func(net.Conn, string), error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mu.paused != nil {
		return nil, errPaused
	}
	if m.foreignLocked(p) {
		m.noteStrangerLocked(p)
		return nil, fmt.Errorf("node %s belongs to the cluster with id %q, but the caller %q belongs to %q", m.node, m.mu.clusterID, p.from, p.clusterID)
	}
	h, ok := m.mu.routes[Route{p.kind, p.partition}]
	switch {
	case !ok && p.kind == KindAPI:
		return nil, fmt.Errorf("node %s does not serve client nodes: it is starting or stopping, or is not a server", m.node)
	case !ok:
		return nil, fmt.Errorf("node %s has no partition %q (connection kind %d)", m.node, p.partition, p.kind)
	case p.to != h.id && (p.to != "" || !p.kind.open()):
		m.noteStrangerLocked(p)
		return nil, fmt.Errorf("this is server %q, but the caller %q expects %q: an address is wrong, or this node's previous store is missing", h.id, p.from, p.to)
	}
	f := m.mu.fences[p.partition]
	if f == nil || !p.kind.fenced() {
		return h.serve, nil
	}
	allowed, err := f.incoming(p.lineage)
	if err != nil {
		m.noteStrangerLocked(p)
	}
	return func(conn net.Conn, from string) {
		if conn, err := allowed.track(conn); err == nil {
			h.serve(conn, from)
		}
	}, err
}

// maxStrangers limits the callers that are remembered between two calls of TakeStrangers.
const maxStrangers = 16

func (m *Mux) noteStrangerLocked(p *preamble) {
	if p.process == nil {
		return
	}
	s := contract.Server{Name: p.from, Address: p.process.Address}
	if len(m.mu.strangers) < maxStrangers && !slices.Contains(m.mu.strangers, s) {
		m.mu.strangers = append(m.mu.strangers, s)
	}
}

// TakeStrangers returns the servers that were refused since the previous call because they expected another cluster, another
// log or another list of servers here. With TLS, each had a server's certificate.
func (m *Mux) TakeStrangers() []contract.Server {
	m.mu.Lock()
	defer m.mu.Unlock()
	strangers := m.mu.strangers
	m.mu.strangers = nil
	return strangers
}

// foreignLocked reports whether a caller belongs to another cluster. A server that has none yet may be invited by any.
// Any server may ask who is at an address, as it could without naming its cluster.
func (m *Mux) foreignLocked(p *preamble) bool {
	switch {
	case p.clusterID == "" && p.kind.anonymous(), p.kind == KindDiscovery && (m.mu.clusterID == "" || p.to == ""):
		return false
	}
	return p.clusterID != m.mu.clusterID
}

// refusalOf classifies the refusal of a preamble.
func (m *Mux) refusalOf(p *preamble, cause error) refusal {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, discovers := m.mu.routes[Route{Kind: KindDiscovery}]
	switch {
	case errors.Is(cause, errReplacedProcess):
		return ofReplacedProcess
	case p.from == "": // the preamble was not understood
		return byExpectedNode
	case m.mu.clusterID == "" && discovers:
		return byServerWithoutCluster
	case m.foreignLocked(p), p.to != "" && NodeOf(p.to) != m.node:
		return byOtherNode
	}
	return byExpectedNode
}

// permitFor returns the permit for an outgoing connection.
func (m *Mux) permitFor(r Route) (permit, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if f := m.mu.fences[r.Partition]; f != nil && r.Kind.fenced() {
		return f.outgoing()
	}
	return permit{}, nil
}

// Dial connects to another node and performs the handshake for a route. Canceling ctx aborts it, but the deadline of ctx
// limits only connecting and TLS.
func (m *Mux) Dial(ctx context.Context, to Peer, r Route) (net.Conn, error) {
	if fixed, responds := m.atFixedAddress(to); responds && r.Kind.fenced() {
		if conn, err := m.dial(ctx, m.connectorFor(fixed, r), fixed, r); err == nil {
			return conn, nil
		}
	}
	return m.dial(ctx, m.connectorFor(to, r), to, r)
}

// DialAnonymously opens a connection for the API without naming this node's cluster, so that a server of any cluster accepts it.
func (m *Mux) DialAnonymously(ctx context.Context, address string) (net.Conn, error) {
	to, r := Peer{Addr: address}, Route{Kind: KindAPI}
	return m.dialAs(ctx, "", m.connectorFor(to, r), to, r)
}

// A connectFunc opens a connection to the server port at an address.
type connectFunc func(ctx context.Context, address string) (net.Conn, error)

func (m *Mux) dial(ctx context.Context, connect connectFunc, to Peer, r Route) (net.Conn, error) {
	return m.dialAs(ctx, m.ClusterID(), connect, to, r)
}

func (m *Mux) dialAs(ctx context.Context, clusterID string, connect connectFunc, to Peer, r Route) (net.Conn, error) {
	connecting, cancel := context.WithTimeout(ctx, HandshakeTimeout)
	defer cancel()
	allowed, err := m.permitFor(r)
	if err != nil {
		return nil, err
	}
	conn, err := connect(connecting, to.Addr)
	if err != nil {
		return nil, err
	}
	if m.security != nil {
		if conn, err = m.secure(connecting, conn, NodeOf(to.ID), r.Kind); err != nil {
			if !errors.Is(err, ErrBusy) {
				m.handshakeFailed()
			}
			return nil, fmt.Errorf("TLS with node %s at %s: %w", NodeOf(to.ID), to.Addr, err)
		}
	}
	if err := m.revoker.admitNode(conn, NodeOf(to.ID)); err != nil {
		_ = conn.Close() // nothing was sent
		return nil, err
	}
	introduced := conn
	err = abortOnCancel(ctx, conn, func() error {
		tracked, err := m.introduce(conn, clusterID, to, r, allowed.id)
		introduced = cmp.Or(tracked, conn)
		return err
	})
	if err != nil {
		if !errors.Is(err, ErrRejected) && !errors.Is(err, ErrOtherNode) { // in TLS 1.3, a refused client certificate fails the first read
			m.handshakeFailed()
		}
		_ = introduced.Close() // the handshake's error is returned
		return nil, fmt.Errorf("connecting to %s: %w", to.Addr, err)
	}
	return allowed.track(introduced)
}

// introduce performs the caller's part of the handshake, and returns the connection to use.
func (m *Mux) introduce(conn net.Conn, clusterID string, to Peer, r Route, id lineage.ID) (net.Conn, error) {
	p := preamble{kind: r.Kind, clusterID: clusterID, partition: r.Partition, from: m.node, to: to.ID, lineage: id}
	node, began := NodeOf(to.ID), m.processes.now()
	if _, knows := m.knowsLineages.Load(node); knows || !id.IsZero() {
		p.process = m.ownProcess(r)
	}
	b, err := p.encode()
	if err != nil {
		return nil, err
	}
	if err := conn.SetDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return nil, err
	}
	if _, err := conn.Write(b); err != nil {
		return nil, err
	}
	var response [3]byte
	if _, err := io.ReadFull(conn, response[:]); err != nil {
		return nil, err
	}
	switch n := binary.LittleEndian.Uint16(response[1:]); {
	case response[0] == 0 && n == 0:
	case response[0] == processFollows && n == 0 && p.process != nil:
		conn, err = m.identifyAcceptor(conn, to, r.Partition, began)
		if err != nil {
			return nil, err
		}
	case response[0] == 1:
		text, rest := make([]byte, n), bufio.NewReader(conn)
		if _, err := io.ReadFull(rest, text); err != nil {
			return nil, err
		}
		class, _ := rest.ReadByte() // earlier releases close the connection instead
		if refusal(class) == ofReplacedProcess && p.process != nil {
			return nil, m.yield(node)
		}
		if p.process != nil {
			m.knowsLineages.Delete(node) // it may have been downgraded
		}
		return nil, fmt.Errorf("%w: %s", refusal(class).err(), text)
	default:
		return nil, fmt.Errorf("%w: it responded with %x", errHandshake, response)
	}
	return conn, conn.SetDeadline(time.Time{})
}

// Close stops accepting, aborts handshakes and waits for them. It closes tunnels and the connections of paths. Connections
// that were passed to handlers stay open.
func (m *Mux) Close() {
	m.cancel()
	m.mu.Lock()
	m.mu.closed = true
	for conn := range m.mu.conns {
		_ = conn.Close() // its handshake sees the error
	}
	m.mu.Unlock()
	for _, ln := range m.listeners {
		_ = ln.Close()
	}
	m.wg.Wait()
}
