// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/serf/coordinate"
	"github.com/hashicorp/serf/serf"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// Config configures a Pool.
type Config struct {
	Node string
	// Address is the host:port that other members dial. The caller passes their connections to Take.
	Address string
	Tags    map[string]string
	// Services yields the names and tags of this node's services, for event filters.
	Services iter.Seq2[string, []string]
	Dial     Dial
	// Socket, unless it is nil, receives the datagrams for Address, and requires Recheck. The pool closes it.
	Socket  net.PacketConn
	Recheck Recheck
	// Trust requires Recheck. It is nil without TLS, and all claims and events are then believed.
	Trust *Trust
	// Key encrypts gossip in addition to TLS. It has 16, 24 or 32 bytes, and is the same on all members.
	Key []byte
	// AcceptUnencrypted and SendUnencrypted let nodes with and without Key gossip with each other.
	AcceptUnencrypted, SendUnencrypted bool
	// Seeds returns the nodes to join. All are contacted until a join succeeds, and afterwards only those that are not
	// members. It must return when ctx is done.
	Seeds func(ctx context.Context) []Seed
	// Dir is the directory of MemoryFile. If it is empty, nothing is saved.
	Dir string
	// Rejoin makes a node that has left rejoin its saved members.
	Rejoin bool
	// JoinEvery is the longest time between two attempts to find others.
	JoinEvery time.Duration
	// ReconnectTimeout is how long a failed member is remembered.
	ReconnectTimeout time.Duration
	// Probe is the interval between failure-detection probes, from which the other intervals are derived. The default
	// is 1 s.
	Probe  time.Duration
	Logger hclog.Logger
}

// DefaultReconnectTimeout is the default of Config.ReconnectTimeout.
const DefaultReconnectTimeout = 72 * time.Hour

// Status is the state of a member.
type Status int

// The states, as Consul numbers them.
const (
	None    Status = 0
	Alive   Status = 1
	Leaving Status = 2
	Left    Status = 3
	Failed  Status = 4
)

func (s Status) String() string {
	return [...]string{"none", "alive", "leaving", "left", "failed"}[s]
}

// A Member is a node in the gossip pool.
type Member struct {
	Name    string
	Address string // host:port
	Tags    map[string]string
	Status  Status
	// Unconfirmed means that the node has never responded to this one, so that any member may have invented the other fields.
	Unconfirmed bool

	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

// A memberSet is an immutable snapshot of the members.
type memberSet struct {
	members  []Member      // sorted by name
	outdated chan struct{} // closed when the next member set is published
}

// addressTag holds the address of a member that advertises a host name, because memberlist carries only IP addresses.
const addressTag = "addr"

func memberAddress(m *serf.Member) string {
	return cmp.Or(m.Tags[addressTag], net.JoinHostPort(m.Addr.String(), strconv.Itoa(int(m.Port))))
}

// Pool is a node's membership in gossip. Its methods are safe for concurrent use. Only Join, Leave, ForceLeave and
// Close block on the network.
//
// Besides serf's goroutines, it starts run, listen, checkReachability, readmit, the inquiries and the socket's reader, which Close waits for, and the two that save
// members and keys, which Close does not wait for because a disk may hang.
type Pool struct {
	cfg         Config
	log         hclog.Logger
	serf        atomic.Pointer[serf.Serf] // nil until run has created it
	live        *liveNodes                // set before serf
	transport   atomic.Pointer[transport]
	memberSet   atomic.Pointer[memberSet]
	memberSetMu sync.Mutex // serializes updates of memberSet
	events      ring
	serfEvents  chan serf.Event              // events from serf; must be drained promptly; never closed
	dirty       chan struct{}                // signals that the members must be saved; depth 1; never closed
	known       atomic.Pointer[savedMembers] // the file's content at startup; nil until it is read
	started     time.Time
	reaped      sync.Map // name → when serf forgot the member
	left        atomic.Bool
	joining     chan struct{} // holds a value during a join; depth 1; never closed
	met         nodeSet       // the nodes whose past events a join has skipped; guarded by joining
	leaving     chan struct{} // closed when Leave has completed
	stop        chan struct{} // closed by Close
	once        sync.Once
	wg          sync.WaitGroup

	witness   *witness      // nil without Config.Trust; guarded by viewMu
	inquiries chan *inquiry // completed ones, to listen; unbuffered; never closed
	reconfirm atomic.Bool   // from Reconfirm to listen
	signer    *signer
	verifier  verifier // for listen only
	issuer    *issuer  // nil except on a server with Config.Trust
	salt      string   // empty except on a client node with Config.Trust and Config.Socket

	announced  map[string]string // the gossiped tags; for run, and then for listen
	announcing atomic.Bool       // serf does not allow concurrent changes of them

	failedCallbacks failedCallbacks

	invite   func(address string) bool // may be nil
	external externalCoordinates
	keys     *keyringFile          // set before serf; nil unless a keyring is stored
	keysErr  atomic.Pointer[error] // why the keyring cannot be read
}

// Start returns a pool without blocking. Other members are discovered in the background.
func Start(cfg Config) *Pool {
	cfg.JoinEvery = cmp.Or(cfg.JoinEvery, 30*time.Second)
	cfg.Probe = cmp.Or(cfg.Probe, time.Second)
	cfg.ReconnectTimeout = cmp.Or(cfg.ReconnectTimeout, DefaultReconnectTimeout)
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	p := &Pool{cfg: cfg, log: cfg.Logger, started: time.Now(), serfEvents: make(chan serf.Event, 256), dirty: make(chan struct{}, 1), leaving: make(chan struct{}), stop: make(chan struct{})}
	p.joining = make(chan struct{}, 1)
	p.failedCallbacks.nodes = map[string]failedCallback{}
	p.events.changed, p.signer = make(chan struct{}), newSigner()
	if cfg.Trust != nil {
		p.witness, p.inquiries = newWitness(&cfg), make(chan *inquiry)
		if !cfg.Trust.ServersOnly {
			p.issuer = new(issuer)
			p.issuer.review(p.started, false)
		} else if cfg.Socket != nil {
			p.salt = randomName()
		}
	}
	p.memberSet.Store(&memberSet{[]Member{{Name: cfg.Node, Address: cfg.Address, Tags: cfg.Tags, Status: Alive}}, make(chan struct{})})
	p.wg.Go(p.run)
	return p
}

// Take takes ownership of an incoming gossip connection of an authenticated node. It does not block.
func (p *Pool) Take(conn net.Conn, from string) {
	if t := p.transport.Load(); t != nil {
		t.take(conn, from)
		return
	}
	_ = conn.Close() // gossip has not started; the peer will retry
}

// run starts serf, and then keeps trying to join other members until Close, so that two groups of nodes that formed
// separately eventually merge.
func (p *Pool) run() {
	for wait := time.Second; !p.create(); wait = min(2*wait, time.Minute) {
		if !p.pause(wait) {
			return
		}
	}
	if p.cfg.Dir != "" {
		go p.saveMembers() // not awaited: its disk may hang
	}
	if p.keys != nil {
		go p.saveKeys() // likewise
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	p.wg.Go(func() {
		select {
		case <-p.stop:
			cancel()
		case <-ctx.Done():
		}
	})
	p.wg.Go(func() { p.listen(ctx) })
	p.wg.Go(p.checkReachability)
	joined := false // until a join succeeds, contact all seeds: members that found this node first may have stale information about it
	for wait := p.cfg.Probe / 10; ; wait = min(2*wait, p.cfg.JoinEvery) {
		seeds := p.seeds(ctx, p.savedSeeds())
		if joined {
			seeds = p.missing(seeds)
			if wait >= 2*p.cfg.Probe && wait <= 16*p.cfg.Probe {
				seeds = append(seeds, p.randomMembers()...)
			}
		}
		seeds = p.reachable(ctx, append(seeds, sample(p.awaited(), maxAwaited)...))
		if len(seeds) > 0 && !p.left.Load() {
			n, err := p.join(seeds)
			joined = joined || n > 0
			p.log.Debug("attempted to join other members", "asked", len(seeds), "answered", n, "error", err)
		}
		if !p.pause(wait) {
			return
		}
	}
}

func (p *Pool) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-p.stop:
		return false
	}
}

// create starts serf. It fails while the node's host name does not resolve, or its keyring cannot be read.
func (p *Pool) create() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	ip, port, err := resolve(ctx, p.cfg.Address)
	if err != nil {
		p.log.Warn("cannot advertise this node yet", "address", p.cfg.Address, "error", err)
		return false
	}
	if len(p.cfg.Key) > 0 && p.cfg.Dir != "" {
		if p.keys, err = openKeyring(p.cfg.Dir, p.cfg.Key, p.log); err != nil {
			p.log.Error("could not start gossip", "error", err)
			p.keysErr.Store(&err)
			return false
		}
		p.keysErr.Store(nil)
	}
	udp := newDatagrams(p.cfg.Socket, p.cfg.Recheck)
	if p.salt != "" {
		udp.salt = p.salt
		udp.saltOf = p.saltOf
	}
	t := newTransport(p.cfg.Dial, udp, ip, port)
	t.callback = p.serveCallback
	config := p.serfConfig(t)
	s, err := serf.Create(config)
	if err != nil {
		p.log.Error("could not start gossip", "error", err)
		_ = t.Shutdown() // always nil
		return false
	}
	// Create has set serf's own delegate. Memberlist does not read the field again until the transport delivers a message.
	p.live = newLiveNodes(config.MemberlistConfig.Events)
	config.MemberlistConfig.Events = p.live
	p.serf.Store(s)
	p.transport.Store(t)
	if t.udp != nil {
		p.wg.Go(func() { t.udp.serve(t.deliver) })
	}
	select {
	case <-p.stop: // a concurrent Close may have missed s
		_ = s.Shutdown() // returns the transport's error, which is always nil
	default:
	}
	return true
}

// serfConfig returns serf's LAN defaults, scaled to Config.Probe.
func (p *Pool) serfConfig(t *transport) *serf.Config {
	probe := p.cfg.Probe
	logger := log.New(&translator{log: p.log, refuted: func() { t.accepted.Store(false) }}, "", 0)
	m := memberlist.DefaultLANConfig()
	m.Transport, m.Logger, m.LogOutput = t, logger, nil
	m.AdvertiseAddr, m.AdvertisePort, m.BindPort = t.ip.String(), t.port, t.port
	m.ProbeInterval, m.ProbeTimeout, m.GossipInterval, m.PushPullInterval = probe, probe/2, probe/5, 30*probe
	m.GossipToTheDeadTime = 30 * probe
	m.TCPTimeout = 10 * time.Second
	m.DisableTcpPings = true                                 // the transport repeats a lost datagram over TCP
	m.UDPBufferSize, m.EnableCompression = packetSize, false // compression takes a tenth of the CPU time and saves no packets
	m.DeadNodeReclaimTime = time.Nanosecond                  // a failed node may return at a new address immediately, because it is authenticated
	m.GossipVerifyIncoming, m.GossipVerifyOutgoing = !p.cfg.AcceptUnencrypted, !p.cfg.SendUnencrypted

	c := serf.DefaultConfig()
	c.NodeName, c.Tags, c.MemberlistConfig, c.Logger, c.LogOutput = p.cfg.Node, p.tags(), m, logger, nil
	p.announced = c.Tags
	c.EventCh = p.serfEvents
	c.EnableNameConflictResolution = false // it would shut down serf on the node that loses the vote
	c.ReconnectInterval, c.ReapInterval = 10*probe, 15*probe
	c.ReconnectTimeout, c.TombstoneTimeout = p.cfg.ReconnectTimeout, 24*time.Hour
	c.ReconnectTimeoutOverride = advertisedTimeouts{}
	// Before it prunes a leaving member, serf sleeps for the sum of these two while it holds the lock of all members. The sum is
	// therefore zero, and Pool.Leave itself waits for a leave to propagate.
	c.BroadcastTimeout = 3 * probe
	c.LeavePropagateDelay = -c.BroadcastTimeout
	c.UserEventSizeLimit = maxEnvelope
	c.MinQueueDepth = 4096
	if m.SecretKey = p.cfg.Key; p.keys != nil {
		m.Keyring, m.SecretKey, c.KeyringFile = p.keys.ring, nil, p.keys.pendingPath()
	}
	return c
}

// membersPerPoll is how many members are copied from serf per probe interval while none changes. A larger pool is polled
// less often, so that the cost of an idle node does not depend on the size of the pool.
const membersPerPoll = 500

// refreshIntervals returns how often a pool is polled, and the least time between the member sets that events cause. The latter
// is 0 for a small pool, and lets the events of a mass failure share a member set in a large one.
func refreshIntervals(members int, probe time.Duration) (poll, gap time.Duration) {
	extra := time.Duration(members/membersPerPoll) * probe
	return probe + extra, extra / 100
}

// listen processes serf's events. It also polls the members, because some changes produce no event: a refuted leave and
// a prune.
func (p *Pool) listen(ctx context.Context) {
	refresh := time.NewTimer(0)
	defer refresh.Stop()
	var earliest time.Time // of the next update
	update := func() {
		p.refreshMemberSet()
		revoked := p.reconfirm.Swap(false)
		p.reviewFleetKeys(revoked)
		p.inquire(ctx, revoked)
		p.releaseEvents()
		p.announceTags()
		p.expireReaped()
		poll, gap := refreshIntervals(len(p.Members()), p.cfg.Probe)
		earliest = time.Now().Add(gap)
		refresh.Reset(poll)
	}
	updateSoon := func() {
		if wait := time.Until(earliest); wait > 0 {
			refresh.Reset(wait)
		} else {
			update()
		}
	}
	for {
		select {
		case <-refresh.C:
			update()
		case q := <-p.inquiries:
			p.conclude(q)
			updateSoon()
		case e := <-p.serfEvents:
			switch e := e.(type) {
			case serf.UserEvent:
				p.receive(&e)
			case serf.MemberEvent:
				p.noteReaped(e)
				updateSoon()
			}
		case <-p.stop:
			return
		}
	}
}

// refreshMemberSet publishes a new member set if the members have changed.
func (p *Pool) refreshMemberSet() {
	p.memberSetMu.Lock()
	defer p.memberSetMu.Unlock()
	var members []Member
	for _, m := range p.serf.Load().Members() {
		members = append(members, Member{
			Name: m.Name, Address: memberAddress(&m), Tags: m.Tags, Status: Status(m.Status),
			ProtocolMin: m.ProtocolMin, ProtocolMax: m.ProtocolMax, ProtocolCur: m.ProtocolCur,
			DelegateMin: m.DelegateMin, DelegateMax: m.DelegateMax, DelegateCur: m.DelegateCur,
		})
	}
	if p.witness != nil {
		members = p.witness.merge(members)
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	if reflect.DeepEqual(members, p.memberSet.Load().members) {
		return
	}
	close(p.memberSet.Swap(&memberSet{members, make(chan struct{})}).outdated)
	select {
	case p.dirty <- struct{}{}:
	default:
	}
}

// savedSeeds returns the members that were saved before this start.
func (p *Pool) savedSeeds() []Seed {
	if m := p.known.Load(); m != nil && (!m.Left || p.cfg.Rejoin) {
		return m.Members
	}
	return nil
}

// saveMembers reads MemoryFile and keeps it up to date.
func (p *Pool) saveMembers() {
	saved, err := loadMembers(p.cfg.Dir)
	if err != nil {
		p.log.Warn("cannot read the saved member list: using the configured addresses to discover members", "error", err)
	}
	for i := 0; i < memoryRetries && err != nil && !statefile.IsUnusable(err); i++ { // the file may be intact
		p.known.Store(&savedMembers{})
		if !p.pause(p.cfg.Probe) {
			return
		}
		saved, err = loadMembers(p.cfg.Dir)
	}
	known := saved
	p.known.Store(&known)
	for {
		select {
		case <-p.dirty:
		case <-p.stop:
			return
		}
		now := savedMembers{
			Left: p.left.Load(), ObeysOutgoing: true, Forgeable: p.cfg.AcceptUnencrypted || len(p.cfg.Key) == 0,
			Members: append(liveSeeds(p.Members(), p.cfg.Node), p.awaited()...),
		}
		if len(now.Members) == 0 && !now.Left || now.equal(saved) { // an isolated node keeps its saved members
			continue
		}
		if err := memoryFile.Save(p.cfg.Dir, now); err != nil {
			p.log.Debug("could not save the member list", "error", err)
			continue
		}
		saved = now
		if !p.pause(p.cfg.Probe) {
			return
		}
	}
}

// Members returns all known members, including this node, sorted by name. It returns the same slice until one changes.
func (p *Pool) Members() []Member { return p.memberSet.Load().members }

// ReconnectTimeout returns how long a failed member is remembered.
func (p *Pool) ReconnectTimeout() time.Duration { return p.cfg.ReconnectTimeout }

// Changed returns a channel that is closed when Members next changes.
func (p *Pool) Changed() <-chan struct{} { return p.memberSet.Load().outdated }

// Coordinates returns network coordinates by node name: this node's, those of the members that it has probed, and those
// set with SetCoordinate.
func (p *Pool) Coordinates() map[string]*coordinate.Coordinate {
	all := p.external.all()
	s := p.serf.Load()
	if s == nil {
		return all
	}
	for _, m := range p.Members() {
		if c, ok := s.GetCachedCoordinate(m.Name); ok {
			all[m.Name] = c
		}
	}
	if c, err := s.GetCoordinate(); err == nil { // coordinates are always enabled
		all[p.cfg.Node] = c
	}
	return all
}

// ErrNotReady means that gossip has not started yet.
var ErrNotReady = errors.New("gossip has not started: this node cannot advertise its address yet")

// KeyringErr returns an ErrKeyringUnreadable while that keeps the node from gossiping, and otherwise nil.
func (p *Pool) KeyringErr() error {
	if err := p.keysErr.Load(); err != nil {
		return *err
	}
	return nil
}

// notReady returns why the node does not gossip.
func (p *Pool) notReady() error { return cmp.Or(p.KeyringErr(), ErrNotReady) }

// Close stops gossip without announcing a leave.
func (p *Pool) Close() {
	p.once.Do(func() {
		close(p.stop)
		if s := p.serf.Load(); s != nil {
			// Drain events, so that serf cannot block on the channel during shutdown.
			done := make(chan struct{})
			go func() {
				for {
					select {
					case <-p.serfEvents:
					case <-done:
						return
					}
				}
			}()
			if p.left.Load() {
				<-p.leaving // memberlist panics if it is shut down during a leave; serf's timeouts bound this wait
			}
			_ = s.Shutdown() // returns the transport's error, which is always nil
			close(done)
		}
		if p.cfg.Socket != nil {
			_ = p.cfg.Socket.Close() // its reader sees it
		}
	})
	p.wg.Wait()
}
