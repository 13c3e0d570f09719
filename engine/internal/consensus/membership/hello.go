// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Servers exchange hellos outside of raft. A server without a log learns whether the others have one, a restarted server
// learns what it had acknowledged, and one that is not in the configuration asks the leader to add it.
//
// A connection of kind peernet.KindHello carries one request and one response.

// A hello is a server's description of itself, with optional requests.
type hello struct {
	Level   uint64       `json:"level"` // the latest that its version supports: kv.LatestLevel
	Node    string       `json:"node"`
	ID      string       `json:"id"` // its server ID, or the node name until raft runs
	Address string       `json:"address"`
	State   quorum.State `json:"state"`
	// Lineage is nil from a server that cannot read its own.
	Lineage *lineage.Peer `json:"lineage,omitempty"`
	// Asks requests a configuration change: the sender is missing from the raft configuration, or its voter status
	// there is not the one that it wants.
	Asks  bool `json:"asks,omitempty"`
	Voter bool `json:"voter,omitempty"`
	// Leaves means that it gives up its vote because it is about to stop.
	Leaves bool `json:"leaves,omitempty"`
	// Readmits means that, as a leader, it lets an interchangeable server return after its removal.
	Readmits bool `json:"readmits,omitempty"`
	// Raise asks the leader to raise the partition's level.
	Raise bool `json:"raise,omitempty"`
	// Check asks the leader for a checkpoint, if log verification is enabled.
	Check bool `json:"check,omitempty"`
	// Barrier asks the leader to append an entry, without which an idle server cannot take a new snapshot.
	Barrier bool `json:"barrier,omitempty"`
	// Rejoin asks the leader for permission to set a corrupt log aside.
	Rejoin *rejoinRequest `json:"rejoin,omitempty"`
	// Hash is the sender's state hash. The response to a request that has one has the receiver's.
	Hash *divergence.Report `json:"hash,omitempty"`
}

// A helloResponse is the receiver's hello, with what it knows about the sender and the cluster.
type helloResponse struct {
	hello
	// Acked is the latest entry that this server remembers the sender acknowledging.
	Acked     uint64 `json:"acked,omitempty"`
	AckedTerm uint64 `json:"acked_term,omitempty"`
	Term      uint64 `json:"term,omitempty"` // the latest that it knows
	Leads     bool   `json:"leads,omitempty"`
	// Voters are the nodes that vote according to its log.
	Voters []string `json:"voters,omitempty"`
	// Index and ACL are a leader's index and its default policy at that index. ACL is empty if ACLs are disabled.
	Index uint64 `json:"index,omitempty"`
	ACL   string `json:"acl,omitempty"`
	// ActiveLevel is the level of the partition, from a leader.
	ActiveLevel uint64 `json:"active_level,omitempty"`
	// Why is the leader's reason for not granting the request yet.
	Why string `json:"why,omitempty"`
	// Decision is the leader's response to Rejoin.
	Decision *rejoinResponse `json:"decision,omitempty"`
	// Replaced names the server that has permanently replaced the sender, or is noReplacement.
	Replaced string `json:"replaced,omitempty"`
}

// greet sends a hello to the node at an address, whatever its current server ID.
func (m *Manager) greet(ctx context.Context, node, addr string) (helloResponse, error) {
	return m.ask(ctx, node, addr, m.hello())
}

// Greet sends a hello to a server. If it responds, raft's connections use its address from then on.
func (m *Manager) Greet(ctx context.Context, s contract.Server) error {
	_, err := m.greet(ctx, s.Name, s.Address)
	return err
}

// ask is like greet, for a hello with requests.
func (m *Manager) ask(ctx context.Context, node, addr string, h hello) (helloResponse, error) {
	var w helloResponse
	if err := m.opts.Endpoint.Exchange(ctx, peernet.Peer{ID: node, Addr: addr}, h, &w); err != nil {
		return helloResponse{}, err
	}
	if peernet.NodeOf(w.ID) == node { // only the node's name is authenticated
		m.opts.Endpoint.Remember(peernet.Peer{ID: w.ID, Addr: addr})
	}
	if err := m.checkLineage(&w.hello); err != nil {
		return helloResponse{hello: w.hello}, err
	}
	return w, nil
}

// A greeting is the result of one hello.
type greeting struct {
	server contract.Server
	helloResponse
	err error
}

// greetAll greets all other servers concurrently.
func (m *Manager) greetAll(ctx context.Context) []greeting { return m.greetEach(ctx, m.others.all()) }

// greetEach greets the given servers concurrently.
func (m *Manager) greetEach(ctx context.Context, others []contract.Server) []greeting {
	gs := make([]greeting, len(others))
	var wg sync.WaitGroup
	for i, s := range others {
		wg.Go(func() {
			w, err := m.greet(ctx, s.Name, s.Address)
			gs[i] = greeting{s, w, err}
		})
	}
	wg.Wait()
	return gs
}

// hello describes this server.
func (m *Manager) hello() hello {
	h := hello{Level: kv.LatestLevel(), Node: m.node, ID: m.node, Address: m.address, State: *m.logState.Load(), Voter: m.votes.Load(), Leaves: m.leaving.Load()}
	h.Readmits = m.opts.Discovers
	if m.r.Running() {
		h.ID, h.Asks = m.r.ID(), !m.isConfigured()
		if slices.ContainsFunc(m.r.Raft().Servers(), func(s raft.Server) bool { return string(s.ID) == h.ID }) {
			h.State = quorum.Bootstrapped // a joining server has been admitted
			m.setState(h.State)           // the state is kept, in case the server is removed later
		}
	}
	h.Lineage = new(m.lineageReport())
	return h
}

// acceptHello takes ownership of a connection and responds to its hello.
func (m *Manager) acceptHello(conn net.Conn, from string) {
	if !m.r.Spawn(func() {
		defer func() { _ = conn.Close() }()
		if err := m.respond(conn, from); err != nil {
			m.log.Debug("no response to a hello request", "from", from, "error", err)
		}
	}) {
		_ = conn.Close()
	}
}

func (m *Manager) respond(conn net.Conn, from string) error {
	if err := conn.SetDeadline(time.Now().Add(peernet.HandshakeTimeout)); err != nil {
		return err
	}
	var h hello
	if err := peernet.ReadMessage(conn, &h); err != nil {
		return err
	}
	if h.Node != from {
		return fmt.Errorf("%w: it identifies itself as %q", peernet.ErrImpostor, h.Node)
	}
	if h.Rejoin != nil && peernet.NodeOf(h.ID) != from {
		return fmt.Errorf("%w: it requests the demotion of server %q", peernet.ErrImpostor, h.ID)
	}
	if !m.opts.Endpoint.Trusts(from) {
		return m.respondToUnlisted(conn, &h)
	}
	if m.opts.Endpoint.Address(h.ID) != h.Address {
		m.r.Spawn(func() { // verify the new address
			ctx, cancel := context.WithTimeout(m.ctx, peernet.HandshakeTimeout)
			defer cancel()
			if _, err := m.greet(ctx, h.Node, h.Address); err != nil {
				m.log.Debug("a server sent a hello but is not reachable at its address", "server", h.ID, "address", h.Address, "error", err)
			}
		})
	}
	w := helloResponse{hello: m.hello()}
	if m.refuseLineage(&h, &w) {
		return peernet.WriteMessage(conn, &w)
	}
	select {
	case m.hellos <- &h:
	default:
	}
	w.Hash = m.opts.Hashes.Respond(from, h.Hash)
	if rf := m.r.Raft().Load(); rf != nil {
		acked := m.r.Transport().Acknowledged(raft.ServerID(h.ID))
		w.Acked, w.AckedTerm, w.Term = acked.Index, acked.Term, rf.CurrentTerm()
		w.Voters = m.voterNodes()
		if v := m.r.LeaderInfo(); v.Ready {
			w.Leads, w.Index, w.ActiveLevel = true, m.r.State().Index(), m.r.State().Level()
			w.ACL = m.opts.ACLPolicy(m.r.State())
			if h.Check {
				m.r.Checkpoints().Request()
			}
			switch {
			case h.Raise:
				w.Why = m.raiseFor(conn)
			case h.Barrier:
				rf.Barrier(peernet.HandshakeTimeout) // the sender waits for the entry
			case h.Rejoin != nil:
				m.autopilot.decideRejoin(v, &h, &w)
			default:
				w.Why, w.Replaced = m.autopilot.handleHello(h)
			}
		}
	}
	m.rejoins.observe(&h, &w)
	return peernet.WriteMessage(conn, &w)
}

// respondToUnlisted responds to a node that is not in the list of servers. It can only request a repair: a removed server gets back
// on the list through gossip, which it cannot join while its log is corrupt. Everything else in its hello is ignored.
func (m *Manager) respondToUnlisted(conn net.Conn, sent *hello) error {
	if sent.Rejoin == nil {
		return fmt.Errorf("%w: it is not in the list of servers", peernet.ErrImpostor)
	}
	h := hello{Node: sent.Node, ID: sent.ID, State: sent.State, Rejoin: &rejoinRequest{}}
	if sent.Lineage != nil {
		h.Lineage = &lineage.Peer{Record: sent.Lineage.Record}
	}
	var w helloResponse
	if v := m.r.LeaderInfo(); !m.refuseLineage(&h, &w) && v.Ready {
		m.autopilot.decideRejoin(v, &h, &w)
	}
	return peernet.WriteMessage(conn, &w)
}

// refuseLineage reports whether the sender has another lineage. The response then says why.
func (m *Manager) refuseLineage(h *hello, w *helloResponse) bool {
	err := m.checkLineage(h)
	if err == nil {
		return false
	}
	w.Why = err.Error()
	own := m.lineageReport().Record
	if own.ID.Compare(h.lineagePeer().Record.ID) == lineage.Older && !own.Recovery.Servers.Has(raft.ServerID(h.ID)) {
		w.Replaced = noReplacement
	}
	return true
}
