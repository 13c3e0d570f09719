// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"
)

// Trust makes a pool treat gossip as unverified claims. Any member can make any claim about any other, so the pool asks a node itself
// before it publishes a change of that node.
type Trust struct {
	// Ask returns the statement of the node at an address. It fails unless the certificate there is valid for the name.
	Ask func(ctx context.Context, name, address string) (Statement, error)
	// ServersOnly limits confirmation to servers, and to members that claim to be servers. A client node acts on no others.
	ServersOnly bool
	// Revoked reports whether a client node's certificate is revoked. keyID may be empty.
	Revoked func(name, keyID string) bool
}

// ErrRevoked is the error of Trust.Ask for a node whose certificate is revoked.
var ErrRevoked = errors.New("the node's certificate is revoked")

// ErrBusy is the error of Trust.Ask for a server that has no time for the handshake.
var ErrBusy = errors.New("the node is busy")

// A Statement is what a node reports about itself.
type Statement struct {
	Address string            `json:"address"`
	Tags    map[string]string `json:"tags"`
	Status  Status            `json:"status"`
	// EventFloor is the number of the last signed event that is too old to be delivered.
	EventFloor uint64 `json:"event_floor,omitempty"`
	// FleetKey is a secret of a server (fleetkey.go).
	FleetKey []byte `json:"fleet_key,omitempty"`

	// Holds is the result of Recheck for the connection. FleetKey requires it.
	Holds func() bool `json:"-"`
	// KeyID and Server are from the node's certificate.
	KeyID  string `json:"-"`
	Server bool   `json:"-"`
}

// statement returns this node's statement. It fails until gossip has started.
func (p *Pool) statement() (Statement, error) {
	t := p.transport.Load()
	if t == nil {
		return Statement{}, ErrNotReady
	}
	s := Statement{Tags: p.tags(), Status: Alive, EventFloor: p.signer.floor(time.Now())}
	s.Address = cmp.Or(s.Tags[addressTag], net.JoinHostPort(t.ip.String(), strconv.Itoa(t.port)))
	select {
	case <-p.stop:
		s.Status = Failed
	default:
	}
	if p.left.Load() {
		s.Status = Left
	}
	return s, nil
}

const (
	// askTimeout is how long a node has to contradict a claim that it has failed.
	askTimeout = 2 * time.Second
	// maxInquiries limits the concurrent inquiries about members that are reported alive or were never confirmed. Inquiries about
	// failures have a separate limit, which grows with the cluster, so that invented members cannot delay them.
	maxInquiries = 32
	// maxBackoff is the longest delay between two inquiries about an unresponsive member, in probe intervals.
	maxBackoff = 32
	// A change of a server makes every client node ask it. They spread that over one probe interval per inquiriesPerProbe members,
	// up to maxSpread intervals, which is well below eventLifetime.
	inquiriesPerProbe = 100
	maxSpread         = 15
)

// A witness decides which claims of gossip become members. It does no I/O.
type witness struct {
	trust *Trust
	self  string
	probe time.Duration

	members int // that gossip knows
	records map[string]*record
	running map[bool]int // inquiries in progress, by inquiry.failure
}

// A record is what a witness knows about one node.
type record struct {
	member    Member    // as published; its status is None if it is not
	claim     Member    // the latest; its status is None if gossip has forgotten the node
	statement Statement // the last one
	confirmed bool      // the node has responded at member.Address

	stale   bool // an inquiry is needed even if claim and member agree
	asking  bool
	next    time.Time // the earliest time of another inquiry about the same claim
	backoff time.Duration
}

// An inquiry asks a node about a claim, and then holds the result.
type inquiry struct {
	claim   Member
	known   string        // where the node is asked first, or empty
	failure bool          // the claim would fail or remove a confirmed node
	delay   time.Duration // before the node is asked

	address   string // where it responded
	statement Statement
	err       error
}

func newWitness(cfg *Config) *witness {
	return &witness{trust: cfg.Trust, self: cfg.Node, probe: cfg.Probe, records: map[string]*record{}, running: map[bool]int{}}
}

func sameClaim(a, b *Member) bool {
	return a.Status == b.Status && a.Address == b.Address && maps.Equal(a.Tags, b.Tags)
}

// merge records the claims, and returns the members to publish.
func (w *witness) merge(claims []Member) []Member {
	w.members = len(claims)
	members, claimed := make([]Member, 0, len(claims)), make(map[string]bool, len(claims))
	for i := range claims {
		c := &claims[i]
		r := w.records[c.Name]
		if r == nil && (c.Name == w.self || w.trust.ServersOnly && c.Tags["role"] != "consul") {
			members = append(members, *c)
			continue
		}
		if r == nil {
			r = &record{stale: true}
			w.records[c.Name] = r
		}
		claimed[c.Name] = true
		r.hear(c)
	}
	for name, r := range w.records {
		if !claimed[name] {
			r.hear(&Member{Name: name})
		}
		switch {
		case r.member.Status != None:
			members = append(members, r.member)
		case r.claim.Status == None && !r.asking && !r.stale:
			delete(w.records, name)
		}
	}
	return members
}

// hear records a claim, and publishes it if that cannot harm a live node.
func (r *record) hear(c *Member) {
	if sameClaim(&r.claim, c) {
		return
	}
	r.claim, r.next, r.backoff = *c, time.Time{}, 0
	switch {
	case r.confirmed && r.member.Status != Alive && c.Status != Alive:
		r.accept(c)
	case r.confirmed:
	case c.Status == Alive && r.member.Status != Left:
		r.member, r.stale = *c, true
		r.member.Unconfirmed = true
	default:
		r.stale = true
	}
}

// accept publishes the claim that a node is not alive. A confirmed node keeps its address and tags.
func (r *record) accept(c *Member) {
	left := r.member.Status == Left && c.Status != None
	if !r.confirmed {
		r.member = *c
		r.member.Unconfirmed = true
	}
	if r.member.Status = c.Status; left {
		r.member.Status = Left
	}
}

// due returns the inquiries to start now. saved returns a node's address from before this process started, or "".
func (w *witness) due(now time.Time, saved func(name string) string) (all []*inquiry) {
	confirmed := 0
	for _, r := range w.records {
		if r.confirmed {
			confirmed++
		}
	}
	limits := map[bool]int{false: maxInquiries, true: maxInquiries + confirmed/3}
	for name, r := range w.records {
		settled := sameClaim(&r.claim, &r.member) || r.claim.Status != Alive && r.member.Status != Alive
		failure := r.confirmed && r.claim.Status != Alive
		if settled && !r.stale || r.asking || now.Before(r.next) || w.running[failure] >= limits[failure] {
			continue
		}
		q := &inquiry{claim: r.claim, failure: failure, delay: w.delay(r)}
		switch {
		case !r.confirmed:
			q.known = saved(name)
		case r.member.Status == Alive:
			q.known = r.member.Address
		}
		r.asking, r.stale = true, false
		w.running[failure]++
		all = append(all, q)
	}
	return all
}

// delay returns how long an inquiry waits, so that a large fleet does not ask a server at the same time. That about a
// failure does not wait.
func (w *witness) delay(r *record) time.Duration {
	if !w.trust.ServersOnly || !r.confirmed || r.claim.Status != Alive {
		return 0
	}
	spread := min(w.members/inquiriesPerProbe, maxSpread)
	if r.backoff > 0 { // a retry
		spread = min(spread, 1)
	}
	return rand.N(time.Duration(spread)*w.probe + 1)
}

var errNoAddress = errors.New("the node is not at that address")

// run asks the node at its known address, so that a claim of another address cannot hide it, and then at the claimed one.
func (q *inquiry) run(ctx context.Context, t *Trust) {
	q.err = errNoAddress
	addresses := []string{q.known}
	if !q.failure {
		addresses = append(addresses, q.claim.Address)
	}
	for _, address := range slices.Compact(addresses) {
		if address == "" {
			continue
		}
		bound, cancel := context.WithTimeout(ctx, askTimeout)
		s, err := t.Ask(bound, q.claim.Name, address)
		cancel()
		if errors.Is(err, ErrBusy) && !t.ServersOnly { // anyone can respond so, and no node refuses a server
			err = errNoAddress
		}
		if err == nil && (s.Address != address || !slices.Contains([]Status{Alive, Left, Failed}, s.Status)) {
			err = errNoAddress // another machine may forward the connection
		}
		if q.address, q.statement, q.err = address, s, err; err == nil || errors.Is(err, ErrRevoked) || inconclusive(err) {
			return
		}
	}
}

// inconclusive reports whether an error is no evidence that the other node has failed.
func inconclusive(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, context.Canceled) || errors.Is(err, ErrBusy)
}

// conclude applies the result of an inquiry.
func (w *witness) conclude(q *inquiry, now time.Time) {
	w.running[q.failure]--
	r := w.records[q.claim.Name]
	r.asking = false
	current := sameClaim(&r.claim, &q.claim)
	if current {
		r.backoff = min(max(2*r.backoff, w.probe), maxBackoff*w.probe)
		if r.next = now.Add(r.backoff); q.err == nil || (q.failure && !errors.Is(q.err, ErrBusy)) {
			r.next = now.Add(w.probe) // nothing else would notice when the node really fails
		}
	}
	revoked := errors.Is(q.err, ErrRevoked) || !r.statement.Server && w.trust.Revoked(q.claim.Name, r.statement.KeyID)
	switch {
	case q.err == nil:
		r.confirm(q)
	case inconclusive(q.err):
		r.stale = true
	case q.claim.Status != Alive:
		if r.accept(&q.claim); revoked && q.claim.Status != None {
			r.revoke()
		}
	case revoked:
		r.revoke()
	case !r.confirmed:
		r.member, r.stale = q.claim, true
		r.member.Unconfirmed = true
	}
}

// revoke publishes a node as a client node that has left. The leader would keep it in the catalog if it claimed to be a server.
func (r *record) revoke() {
	if r.member.Status = Left; r.member.Tags["role"] == "consul" {
		r.member.Tags = maps.Clone(r.member.Tags) // published member sets share the map
		r.member.Tags["role"] = "node"
	}
}

// confirm publishes a node as it has described itself.
func (r *record) confirm(q *inquiry) {
	m, s := q.claim, &q.statement
	if m.Status == None {
		m = r.member
	}
	m.Name, m.Address, m.Unconfirmed = q.claim.Name, q.address, false
	m.Tags, m.Status = s.Tags, s.Status
	if q.claim.Status == None && m.Status != Alive {
		m.Status = None
	}
	r.member, r.statement, r.confirmed, r.backoff = m, *s, true, 0
}

// inquire starts the inquiries that are due, which are all after a change of the revocations. Only listen calls it.
func (p *Pool) inquire(ctx context.Context, revoked bool) {
	if p.witness == nil {
		return
	}
	p.memberSetMu.Lock()
	defer p.memberSetMu.Unlock()
	if revoked {
		p.witness.expire()
	}
	for _, q := range p.witness.due(time.Now(), p.savedAddress) {
		p.wg.Go(func() {
			if !p.pause(q.delay) {
				return
			}
			q.run(ctx, p.cfg.Trust)
			select {
			case p.inquiries <- q:
			case <-p.stop:
			}
		})
	}
}

func (p *Pool) conclude(q *inquiry) {
	p.memberSetMu.Lock()
	defer p.memberSetMu.Unlock()
	p.witness.conclude(q, time.Now())
	if q.failure && q.claim.Status == None { // serf may have dropped the node long before it stopped responding
		p.reaped.Store(q.claim.Name, time.Now())
	}
	switch {
	case q.err != nil:
		p.log.Debug("a member did not respond", "node", q.claim.Name, "claim", q.claim.Status, "error", q.err)
	case q.statement.Server:
		p.verifier.trust(q.claim.Name, &q.statement)
	}
}

func (p *Pool) savedAddress(name string) string {
	if saved := p.known.Load(); saved != nil {
		if i := slices.IndexFunc(saved.Members, func(s Seed) bool { return s.Name == name }); i >= 0 {
			return saved.Members[i].Address
		}
	}
	return ""
}

// Reconfirm makes the pool check all members again, because the revoked certificates have changed. It does not block.
func (p *Pool) Reconfirm() { p.reconfirm.Store(true) }

// expire makes an inquiry due for every member that gossip knows.
func (w *witness) expire() {
	for _, r := range w.records {
		if r.claim.Status != None {
			r.stale, r.next = true, time.Time{}
		}
	}
}
