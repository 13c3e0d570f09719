// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
)

const (
	// HandshakeTimeout limits dialing, TLS and the preamble.
	HandshakeTimeout = 3 * time.Second
)

var (
	// ErrRejected means that the peer refused the handshake.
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
	proof     KeyProof
	node      string
	log       hclog.Logger

	address, processID string      // of this process
	processes          processes   // of the other servers; its lock precedes mu
	fixedAddresses     atomic.Bool // see FixAddresses
	unlistedHellos     atomic.Bool
	onCopy             func(error)
	timeOfDay          func() time.Time

	enrollment atomic.Pointer[Enrollment] // nil unless the node issues certificates
	only       Kind                       // set by ServeOnly

	keys                       func() ([][]byte, error) // may be nil
	keyBacksTLS, keyBacksRoles bool
	acceptor                   *keyproof.Acceptor

	handshakes, gossip *portlimit.Pool
	gate               *cpugate.Gate
	ledger             *budget.Ledger
	wg                 sync.WaitGroup

	// Enrollments count separately, so that a crowd of nodes that enroll does not keep out those that have a certificate.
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
	// Keys returns the gossip keys, with the primary one first. It is nil if the node has none.
	Keys func() ([][]byte, error)
	// Proof states whether both ends of every connection prove one of the Keys. It is NoProof with Security.
	Proof KeyProof
	// KeyBacksTLS demands that proof of the nodes whose certificates name no role. See Lenient. KeyBacksRoles also demands it
	// of all other callers, which keeps out the nodes of another cluster with the same CA.
	KeyBacksTLS, KeyBacksRoles bool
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
		address: o.Address, processID: rand.Text(), onCopy: o.OnCopy, timeOfDay: o.TimeOfDay, keys: o.Keys,
		proof: o.Proof, keyBacksTLS: o.KeyBacksTLS, keyBacksRoles: o.KeyBacksRoles,
		connecting: tlsgate.NewCrowd(), enrolling: tlsgate.NewCrowd(),
	}
	if m.timeOfDay == nil {
		m.timeOfDay = time.Now
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.servesAPI, m.markServesAPI = context.WithCancel(m.ctx)
	if o.Proof != NoProof {
		m.acceptor = keyproof.NewAcceptor(m.admitProver)
	}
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
