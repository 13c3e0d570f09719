// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A server with bootstrap_expect = 1 that has lost its disk bootstraps a second cluster, while the Locators of the first keep
// looking for it. Such a call proves nothing, because it may come from a leftover of a cluster that was rebuilt. The server
// therefore calls back, and only a leader that has it as a member at this address can claim it. With TLS, the handshake
// demands a server's certificate. With a gossip key, the leader also signs the claim. This file establishes who says what, and
// belonging.Decide decides whether a claim is evidence.

// maxClaimants limits the callers that are remembered between two calls of FindClaim.
const maxClaimants = 16

// A Claim is the statement of another cluster's leader that this server is one of its members.
type Claim struct {
	ClusterID string
	Leader    contract.Server
	Servers   []contract.Server // including this one
}

// Claims is what a Locator needs to make and to verify claims. Its functions must not block.
type Claims struct {
	// Leads reports whether this server is the leader, and its raft configuration has a node.
	Leads func(node string) bool
	// Keys returns the gossip keys, if there are any.
	Keys func() [][]byte
	// Lineage returns the history of this server's log.
	Lineage func() lineage.ID
}

// lists reports whether a's cluster differs from other's, and has other's sender at its address.
func (a *announcement) lists(other *announcement) bool {
	unrelated := a.Lineage != nil && other.Lineage != nil && a.Lineage.Compare(*other.Lineage) == lineage.Unrelated
	if a.ClusterID == "" || (a.ClusterID == other.ClusterID && !unrelated) {
		return false
	}
	return slices.ContainsFunc(a.Servers, func(s contract.Server) bool { return s.Name == other.Name && s.Address == other.Address })
}

// handleForeign remembers a sender that may claim this server, and adds a claim to the response if the sender asks for one.
func (l *Locator) handleForeign(asked, self *announcement) {
	if asked.Challenge != "" {
		self.Lineage = new(l.claims.Lineage())
	}
	if asked.Challenge != "" && self.lists(asked) && l.claims.Leads(asked.Name) {
		self.Claims = true
		for _, key := range l.claims.Keys() { // a server that has lost its keyring has only the configured key
			self.Proofs = append(self.Proofs, proof(key, asked, self))
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	caller := contract.Server{Name: asked.Name, Address: asked.Address}
	if asked.lists(self) && len(l.mu.claimants) < maxClaimants && !slices.Contains(l.mu.claimants, caller) {
		l.mu.claimants = append(l.mu.claimants, caller)
	}
}

// proof binds a claim to its challenge, to both servers, and to the list of those that the claimed one will contact.
func proof(key []byte, asked, leader *announcement) []byte {
	mac := hmac.New(sha256.New, key)
	fields := []string{asked.Challenge, asked.ClusterID, asked.Name, asked.Address, leader.ClusterID, leader.Name, leader.Address}
	_, _ = fmt.Fprintf(mac, "holdfast claim %q %q %v %v", fields, endpoints(leader.Servers), asked.Lineage, leader.Lineage) // it never fails
	return mac.Sum(nil)
}

// FindClaim calls back the servers of other clusters that have looked for this one since the last call, concurrently. It returns
// the first claim with evidence, or else the verdict on one without. bootstrappedAt is the address at which this server has
// bootstrapped its cluster.
func (l *Locator) FindClaim(ctx context.Context, bootstrappedAt string) (Claim, belonging.Verdict) {
	l.mu.Lock()
	claimants := l.mu.claimants
	l.mu.claimants = nil
	l.mu.Unlock()
	claimants = append(claimants, l.mux.TakeStrangers()...)

	var calls sync.WaitGroup
	defer calls.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan *announcement, len(claimants)) // one per call; never closed
	for _, s := range claimants {
		calls.Go(func() { results <- l.challenge(ctx, s.Address) })
	}
	self := l.cfg.node(l.configured())
	self.BootstrappedAt = bootstrappedAt
	var verdict belonging.Verdict
	for range claimants {
		leader := <-results
		if leader == nil {
			continue
		}
		verdict = belonging.Decide(self, []belonging.Response{leader.responseAt(leader.Address)})
		if verdict.Evidence != belonging.None {
			return Claim{ClusterID: leader.ClusterID, Leader: contract.Server{Name: leader.Name, Address: leader.Address}, Servers: leader.Servers}, verdict
		}
	}
	return Claim{}, verdict
}

// challenge returns the response of the server at an address, or nil unless that is a valid claim.
func (l *Locator) challenge(ctx context.Context, address string) *announcement {
	self := l.announce()
	self.Challenge = rand.Text()
	self.Lineage = new(l.claims.Lineage())
	var a announcement
	if err := l.mux.Exchange(ctx, peernet.Peer{Addr: address}, discoveryRoute, self, &a); err != nil {
		l.cfg.Logger.Debug("a server of another cluster does not respond", "address", address, "error", err)
		return nil
	}
	if !a.claims(&self, l.claims.Keys()) {
		return nil
	}
	a.Address = address // messages name the address that has responded, and not a text of that server
	return &a
}

// claims reports whether a response is a valid claim on the server that has asked, and has the given gossip keys.
func (a *announcement) claims(asked *announcement, keys [][]byte) bool {
	if !a.Claims || !a.lists(asked) {
		return false
	}
	return len(keys) == 0 || slices.ContainsFunc(keys, func(key []byte) bool {
		want := proof(key, asked, a)
		return slices.ContainsFunc(a.Proofs, func(got []byte) bool { return hmac.Equal(got, want) })
	})
}
