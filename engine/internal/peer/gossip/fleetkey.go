// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"crypto/rand"
	mathrand "math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"
)

// Each server gives a fleet key to the nodes that ask for its statement. Client nodes derive their grants from it (derive.go), so
// that no two of them need a handshake. Servers accept no derived grant, and thus enforce a revocation immediately.
//
// A server replaces its key when any node that has received it would fail a new handshake.
const (
	// fleetKeyTag holds a random name of a server's key. A change makes the other nodes ask for the new key.
	fleetKeyTag   = "fleet_key_id"
	fleetKeyBytes = 32
	// fleetKeyLifetime and maxHolders bound what nodes remember about processes that have exited.
	fleetKeyLifetime = 24 * time.Hour
	maxHolders       = 1 << 16
	// reviewPerHolder spaces the reviews, so that their CPU time per second does not depend on the size of the fleet.
	reviewPerHolder = time.Millisecond
)

// randomName returns 80 random bits. All tags of a node must fit into 512 bytes.
func randomName() string { return rand.Text()[:16] }

// An issuer holds a server's fleet key. It is safe for concurrent use.
type issuer struct {
	mu struct {
		sync.Mutex
		name    string
		key     []byte
		expires time.Time
		next    time.Time     // of a review
		holders []func() bool // from Recheck, for each time that the key was sent
	}
}

// issue returns the key and its name to a node, or no key if the node is not trusted.
func (i *issuer) issue(trusted func() bool) (name string, key []byte) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if !trusted() {
		return i.mu.name, nil
	}
	i.mu.holders = append(i.mu.holders, trusted)
	return i.mu.name, i.mu.key
}

func (i *issuer) name() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.mu.name
}

// review creates the first key, and replaces one that must no longer be used. revoked means that the revocations have changed.
func (i *issuer) review(now time.Time, revoked bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if now.Before(i.mu.next) && !revoked {
		return
	}
	i.mu.next = now.Add(time.Duration(len(i.mu.holders)) * reviewPerHolder)
	leaked := slices.ContainsFunc(i.mu.holders, func(trusted func() bool) bool { return !trusted() })
	if !leaked && now.Before(i.mu.expires) && len(i.mu.holders) < maxHolders {
		return
	}
	i.mu.name = randomName()
	i.mu.key = make([]byte, fleetKeyBytes)
	_, _ = rand.Read(i.mu.key)                                                // it does not fail
	i.mu.expires = now.Add(fleetKeyLifetime - mathrand.N(fleetKeyLifetime/2)) // so that the other servers' keys remain
	i.mu.holders = nil
}

// StatementFor returns the statement for the node at the other end of an authenticated connection.
func (p *Pool) StatementFor(conn net.Conn, node string) (Statement, error) {
	s, err := p.statement()
	if err != nil {
		return s, err
	}
	p.transport.Load().accepted.Store(true)
	if p.issuer != nil {
		s.Tags[fleetKeyTag], s.FleetKey = p.issuer.issue(p.cfg.Recheck(conn, node))
	}
	return s, nil
}

// reviewFleetKeys keeps the key of a server current, or the keys of a client node. Only listen calls it.
func (p *Pool) reviewFleetKeys(revoked bool) {
	if p.issuer != nil {
		p.issuer.review(time.Now(), revoked)
	}
	if p.salt != "" {
		p.memberSetMu.Lock()
		defer p.memberSetMu.Unlock()
		p.transport.Load().udp.setFleetKeys(p.witness.fleetKeys())
	}
}

// fleetKeys returns the keys that servers have stated. One is usable only while its server is alive, because no other node
// would replace it.
func (w *witness) fleetKeys() (keys []*fleetKey) {
	for _, r := range w.records {
		s := &r.statement
		if !s.Server || len(s.FleetKey) != fleetKeyBytes {
			continue
		}
		usable := r.member.Status == Alive && r.claim.Tags[fleetKeyTag] == s.Tags[fleetKeyTag]
		if usable && !s.Holds() {
			usable = false
			r.stale = !r.asking
		}
		keys = append(keys, &fleetKey{secret: fleetSecret(s.FleetKey), usable: usable})
	}
	return keys
}
