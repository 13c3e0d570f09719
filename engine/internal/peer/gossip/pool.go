// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"log"
	"maps"
	"math/rand/v2"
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
)

// Config is what a pool runs with.
type Config struct {
	Node string
	// Address is host:port by which the other members reach the connections that Take gets.
	Address string
	Tags    map[string]string
	// Services are the names and tags of what runs on this node: an event may be for nodes that have one.
	Services iter.Seq2[string, []string]
	Dial     Dial
	// Key, of 16, 24 or 32 bytes, encrypts what members say once more. All have the same.
	Key []byte
	// Seeds are asked for the cluster while no other member is known, and for those of them that are not known. It returns with ctx.
	Seeds func(ctx context.Context) []Seed
	// Dir has MemoryFile; empty for a pool that remembers nothing.
	Dir string
	// Rejoin has a node that left go back to those whom it remembers.
	Rejoin bool
	// JoinEvery is the longest time between two attempts to find others.
	JoinEvery time.Duration
	// ReconnectTimeout is after what time a member that failed is forgotten.
	ReconnectTimeout time.Duration
	// Probe is how often a member looks whether another one is there; all else follows from it. 1 s by default.
	Probe  time.Duration
	Logger hclog.Logger
}

// Status is what is known of a member.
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

// A Member is a node as the pool has heard of it.
type Member struct {
	Name    string
	Address string // host:port
	Tags    map[string]string
	Status  Status

	ProtocolMin, ProtocolMax, ProtocolCur uint8
	DelegateMin, DelegateMax, DelegateCur uint8
}

// A view is what is known at one time. Immutable.
type view struct {
	members []Member // by name
}

// addressTag has the address of a member that is called by a name: gossip carries IP addresses alone.
const addressTag = "addr"

// Pool is the gossip of a node. Its methods are safe for concurrent use; all but Join, Leave, ForceLeave and Close answer from memory.
//
// Goroutines: run and listen, for which Close waits, remember and saveKeys, which may wait for a disk, and those of serf.
type Pool struct {
	cfg     Config
	log     hclog.Logger
	serf    atomic.Pointer[serf.Serf] // nil until run has made it
	wires   atomic.Pointer[transport]
	view    atomic.Pointer[view]
	looking sync.Mutex // one writer of view at a time
	events  ring
	heard   chan serf.Event        // from serf, which waits for nobody long; never closed
	dirty   chan struct{}          // the members changed: to remember; depth 1; never closed
	known   atomic.Pointer[memory] // what the file had at the start; nil until it is read
	started time.Time
	reaped  sync.Map // name → when serf forgot the member
	left    atomic.Bool
	leaving chan struct{} // closed when Leave has been done
	stop    chan struct{} // closed by Close
	once    sync.Once
	wg      sync.WaitGroup

	external externalCoordinates
	keys     *keyringFile          // set before serf; nil unless a keyring is stored
	keysErr  atomic.Pointer[error] // why the keyring cannot be read
}

// Start begins to gossip. It waits for nobody: the others are found in the background.
func Start(cfg Config) *Pool {
	cfg.JoinEvery = cmp.Or(cfg.JoinEvery, 30*time.Second)
	cfg.Probe = cmp.Or(cfg.Probe, time.Second)
	cfg.ReconnectTimeout = cmp.Or(cfg.ReconnectTimeout, 72*time.Hour)
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	p := &Pool{cfg: cfg, log: cfg.Logger, started: time.Now(), heard: make(chan serf.Event, 256), dirty: make(chan struct{}, 1), leaving: make(chan struct{}), stop: make(chan struct{})}
	p.events.changed = make(chan struct{})
	p.view.Store(&view{[]Member{{Name: cfg.Node, Address: cfg.Address, Tags: cfg.Tags, Status: Alive}}})
	p.wg.Go(p.run)
	return p
}

// Take takes a connection that another node made for gossip. It does not wait.
func (p *Pool) Take(conn net.Conn) {
	if t := p.wires.Load(); t != nil {
		t.take(conn)
		return
	}
	_ = conn.Close() // it is not there yet: the caller tries again
}

// run makes serf's part, and then looks for other members, for ever: two halves of a cluster that never met have to.
func (p *Pool) run() {
	for wait := time.Second; !p.create(); wait = min(2*wait, time.Minute) {
		if !p.pause(wait) {
			return
		}
	}
	p.wg.Go(p.listen)
	if p.cfg.Dir != "" {
		go p.remember() // nobody waits for it: its disk may hang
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
	joined := false // somebody answered this node: until then it asks all, for others may have found it, and believe what they heard of it before
	for wait := p.cfg.Probe / 10; ; wait = min(2*wait, p.cfg.JoinEvery) {
		seeds := p.seeds(ctx, p.remembered())
		if joined {
			seeds = p.missing(seeds)
			if wait >= 2*p.cfg.Probe && wait <= 16*p.cfg.Probe {
				seeds = append(seeds, p.some()...)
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

// seeds are all that may know the cluster. Those who are remembered count only while nobody else is there.
func (p *Pool) seeds(ctx context.Context, remembered []Seed) []Seed {
	var seeds []Seed
	if p.cfg.Seeds != nil {
		seeds = slices.Clone(p.cfg.Seeds(ctx))
	}
	if !slices.ContainsFunc(p.Members(), func(m Member) bool { return m.Name != p.cfg.Node && m.Status == Alive }) {
		seeds = append(seeds, remembered...)
	}
	return slices.DeleteFunc(seeds, func(s Seed) bool { return s.Address == p.cfg.Address })
}

// some are members that a node asks for all that they know in its first half minute: what many tell in passing, when many come at once, does
// not reach everybody.
func (p *Pool) some() (seeds []Seed) {
	members := p.Members()
	for _, i := range rand.Perm(len(members)) {
		if m := members[i]; m.Status == Alive && m.Name != p.cfg.Node && len(seeds) < 2 {
			seeds = append(seeds, Seed{m.Name, m.Address})
		}
	}
	return seeds
}

// missing are the seeds that are no member, as far as this node has heard. serf looks itself for those that failed.
func (p *Pool) missing(seeds []Seed) []Seed {
	members := p.Members()
	return slices.DeleteFunc(seeds, func(s Seed) bool {
		return slices.ContainsFunc(members, func(m Member) bool { return m.Address == s.Address || s.Name != "" && m.Name == s.Name })
	})
}

func (p *Pool) join(seeds []Seed) (int, error) {
	var names []string
	for _, s := range seeds {
		names = append(names, s.String())
	}
	return p.serf.Load().Join(names, true)
}

// create makes serf's part. It fails while the node's own name has no address, or its keyring cannot be read.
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
	t := newTransport(p.cfg.Dial, ip, port)
	s, err := serf.Create(p.settings(t))
	if err != nil {
		p.log.Error("could not start gossip", "error", err)
		_ = t.Shutdown() // always nil
		return false
	}
	p.serf.Store(s)
	p.wires.Store(t)
	select {
	case <-p.stop: // Close came between, and may not have seen it
		_ = s.Shutdown() // the transport's, which is nil
	default:
	}
	return true
}

// settings are serf's defaults for a LAN, in the measure of Probe.
func (p *Pool) settings(t *transport) *serf.Config {
	probe := p.cfg.Probe
	logger := log.New(&translator{log: p.log}, "", 0)
	m := memberlist.DefaultLANConfig()
	m.Transport, m.Logger, m.LogOutput = t, logger, nil
	m.AdvertiseAddr, m.AdvertisePort, m.BindPort = t.ip.String(), t.port, t.port
	m.ProbeInterval, m.ProbeTimeout, m.GossipInterval, m.PushPullInterval = probe, probe/2, probe/5, 30*probe
	m.GossipToTheDeadTime = 30 * probe
	m.TCPTimeout = 10 * time.Second
	m.DisableTcpPings = true                                 // packets come that way already
	m.UDPBufferSize, m.EnableCompression = packetSize, false // it takes a tenth of the time, and saves no packet
	m.DeadNodeReclaimTime = time.Nanosecond                  // a node that failed may come back at another address at once: it has proved who it is

	c := serf.DefaultConfig()
	c.NodeName, c.Tags, c.MemberlistConfig, c.Logger, c.LogOutput = p.cfg.Node, maps.Clone(p.cfg.Tags), m, logger, nil
	if host, _, _ := net.SplitHostPort(p.cfg.Address); net.ParseIP(host) == nil {
		c.Tags[addressTag] = p.cfg.Address
	}
	c.EventCh = p.heard
	c.EnableNameConflictResolution = false // it would end the gossip of whoever is in the minority
	c.ReconnectInterval, c.ReapInterval = 10*probe, 15*probe
	c.ReconnectTimeout, c.TombstoneTimeout = p.cfg.ReconnectTimeout, 24*time.Hour
	c.ReconnectTimeoutOverride = advertisedTimeouts{}
	c.BroadcastTimeout, c.LeavePropagateDelay = 3*probe, probe
	c.UserEventSizeLimit = maxEnvelope
	c.MinQueueDepth = 4096
	if m.SecretKey = p.cfg.Key; p.keys != nil {
		m.Keyring, m.SecretKey, c.KeyringFile = p.keys.ring, nil, p.keys.pendingPath()
	}
	return c
}

// listen takes in what serf tells. Not all is an event: not what becomes of a member that was said to leave and does not, nor
// what is pruned.
func (p *Pool) listen() {
	tick := time.NewTicker(p.cfg.Probe)
	defer tick.Stop()
	for {
		p.look()
		select {
		case <-tick.C:
			p.expireReaped()
		case e := <-p.heard:
			switch e := e.(type) {
			case serf.UserEvent:
				p.events.add(&e, &p.cfg)
				p.external.receive(&e)
			case serf.MemberEvent:
				p.noteReaped(e)
			}
		case <-p.stop:
			return
		}
	}
}

// look makes the view anew where something changed.
func (p *Pool) look() {
	p.looking.Lock()
	defer p.looking.Unlock()
	var members []Member
	for _, m := range p.serf.Load().Members() {
		members = append(members, Member{
			Name: m.Name, Address: cmp.Or(m.Tags[addressTag], net.JoinHostPort(m.Addr.String(), strconv.Itoa(int(m.Port)))), Tags: m.Tags, Status: Status(m.Status),
			ProtocolMin: m.ProtocolMin, ProtocolMax: m.ProtocolMax, ProtocolCur: m.ProtocolCur,
			DelegateMin: m.DelegateMin, DelegateMax: m.DelegateMax, DelegateCur: m.DelegateCur,
		})
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	if reflect.DeepEqual(members, p.view.Load().members) {
		return
	}
	p.view.Store(&view{members})
	select {
	case p.dirty <- struct{}{}:
	default:
	}
}

// remembered are the members of which the node knew before it started.
func (p *Pool) remembered() []Seed {
	if m := p.known.Load(); m != nil && (!m.Left || p.cfg.Rejoin) {
		return m.Members
	}
	return nil
}

// remember reads the file, and keeps it up to date.
func (p *Pool) remember() {
	saved, err := recall(p.cfg.Dir)
	if err != nil {
		p.log.Warn("cannot read the saved member list: using the configured addresses to discover members", "error", err)
	}
	known := saved
	p.known.Store(&known)
	for {
		select {
		case <-p.dirty:
		case <-p.stop:
			return
		}
		now := memory{Left: p.left.Load(), Members: append(worthKeeping(p.Members(), p.cfg.Node), p.awaited()...)}
		if len(now.Members) == 0 && !now.Left || now.equal(saved) { // whoever is alone remembers the others
			continue
		}
		if err := now.save(p.cfg.Dir); err != nil {
			p.log.Debug("could not save the member list", "error", err)
			continue
		}
		saved = now
		if !p.pause(p.cfg.Probe) {
			return
		}
	}
}

// Members are all that the pool has heard of and not forgotten, this node among them, by name.
func (p *Pool) Members() []Member { return p.view.Load().members }

// Coordinates are where the members are in the network, by name: those that this node has probed, itself, and
// those of SetCoordinate.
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
	if c, err := s.GetCoordinate(); err == nil { // it has them: settings does not switch them off
		all[p.cfg.Node] = c
	}
	return all
}

// ErrNotReady: the node does not gossip yet.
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

// ErrUnknown: nobody has heard of such a member.
var ErrUnknown = errors.New("No node found with name") //nolint:staticcheck // Consul's text, capital and all

// Join asks nodes for the cluster. It returns how many answered; the error is of none.
func (p *Pool) Join(seeds []Seed) (int, error) {
	if p.serf.Load() == nil {
		return 0, p.notReady()
	}
	return p.join(seeds)
}

// Leave tells the others that the node goes on purpose. It returns when they have heard, or with ctx.
func (p *Pool) Leave(ctx context.Context) error {
	s := p.serf.Load()
	if s == nil || p.left.Swap(true) {
		return nil
	}
	select { // it is remembered, too
	case p.dirty <- struct{}{}:
	default:
	}
	done := make(chan error, 1) // one result, whether somebody waits or not
	go func() {
		defer close(p.leaving)
		err := s.Leave()
		p.confirmLeave(s)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// ForceLeave has a member that failed count as one that left, or with prune as one that never was. A live one is not affected.
func (p *Pool) ForceLeave(name string, prune bool) error {
	s := p.serf.Load()
	switch {
	case s == nil:
		return p.notReady()
	case !slices.ContainsFunc(p.Members(), func(m Member) bool { return m.Name == name }):
		return fmt.Errorf("%w '%s'", ErrUnknown, name)
	}
	// A live member cannot be relied on to refute the leave: the broadcast may be lost, and serf erases a pruned member regardless.
	for _, m := range p.Members() {
		if m.Name == name && m.Status == Alive && len(p.reachable(context.Background(), []Seed{{m.Name, m.Address}})) > 0 {
			return nil
		}
	}
	force := s.RemoveFailedNode
	if prune {
		force = s.RemoveFailedNodePrune
	}
	if err := force(name); err != nil {
		return err
	}
	p.look()
	return nil
}

// Close ends the gossip, without a word to the others.
func (p *Pool) Close() {
	p.once.Do(func() {
		close(p.stop)
		if s := p.serf.Load(); s != nil {
			// What is in the way to heard must not hold it up.
			done := make(chan struct{})
			go func() {
				for {
					select {
					case <-p.heard:
					case <-done:
						return
					}
				}
			}()
			if p.left.Load() {
				<-p.leaving // memberlist panics where it ends meanwhile; the times of settings bound it
			}
			_ = s.Shutdown() // the transport's, which is nil
			close(done)
		}
	})
	p.wg.Wait()
}
