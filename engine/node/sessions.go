// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// sessionTick is how often the leader looks for sessions whose time is over.
	sessionTick = time.Second
	// sessionSlack times its TTL a session lives on without a renewal. Consul has the same, and clients count on it: Patroni
	// asks for half of the time that it needs.
	sessionSlack = 2
	// sessionsAtATime is how many ends share a log entry.
	sessionsAtATime = 256
)

// A keeper ends sessions while its node leads: it has the clock that the state machine does not have. What it
// knows is in no log. The next leader gives every session its full time again.
type keeper struct {
	p     *partition
	heard func(node string) time.Time // when a node was last there; zero for no node of the cluster

	mu struct {
		sync.Mutex
		term  uint64               // that the rest is of; 0 while another node leads
		since time.Time            // when the term's first look was
		until map[string]time.Time // when a session ends, by ID
		ended map[string]bool      // whose end is on its way; they are not renewed any more
	}
	all []kv.Session // at the index changed; for run alone
	at  uint64
}

// run ends what is due until stop is closed.
func (k *keeper) run(stop <-chan struct{}) {
	tick := time.NewTicker(sessionTick)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		v := k.p.view.Load()
		if !v.self || !v.ready {
			k.lead(0, time.Time{})
			continue
		}
		now := time.Now()
		k.lead(v.term, now)
		if changed := k.p.machine.SessionsChanged(); changed != k.at {
			k.know(k.p.machine.Sessions(""))
			k.at = changed
		}
		for due := range slices.Chunk(k.due(now), sessionsAtATime) {
			if err := k.end(due); err != nil { // the next look tries again
				k.p.log.Debug("sessions could not be ended yet", "sessions", len(due), "error", err)
				break
			}
			k.p.log.Info("sessions ended", "sessions", len(due), "first", due[0])
		}
	}
}

// lead begins a term anew.
func (k *keeper) lead(term uint64, now time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.term != term {
		k.mu.term, k.mu.since, k.mu.until, k.mu.ended = term, now, map[string]time.Time{}, map[string]bool{}
	}
}

// know takes note of which sessions there are, and forgets the others.
func (k *keeper) know(all []kv.Session) {
	k.all = all
	there := make(map[string]bool, len(all))
	for i := range all {
		there[all[i].ID] = true
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.mu.until, func(id string, _ time.Time) bool { return !there[id] })
	maps.DeleteFunc(k.mu.ended, func(id string, _ bool) bool { return !there[id] })
}

// due are the IDs of the sessions that are to end.
func (k *keeper) due(now time.Time) []string {
	var due []string
	silent := map[string]bool{} // by node
	k.mu.Lock()
	defer k.mu.Unlock()
	for i := range k.all {
		s := &k.all[i]
		if s.TTLValue > 0 {
			until, known := k.mu.until[s.ID]
			if !known {
				until = now.Add(sessionSlack * s.TTLValue)
				k.mu.until[s.ID] = until
			}
			if now.After(until) {
				k.mu.ended[s.ID] = true
			}
		}
		if slices.Contains(s.NodeChecks, contract.SerfHealth) {
			gone, known := silent[s.Node]
			if !known {
				gone = now.Sub(later(k.heard(s.Node), k.mu.since)) > contract.FailAfter
				silent[s.Node] = gone
			}
			if gone {
				k.mu.ended[s.ID] = true
			}
		}
		if k.mu.ended[s.ID] {
			due = append(due, s.ID)
		}
	}
	return due
}

// end ends sessions by an entry of this leader's: a later one has clocks of its own.
func (k *keeper) end(ids []string) error {
	var cmds []kv.Command
	for _, id := range ids {
		cmds = append(cmds, kv.Command{Op: kv.OpEndSession, Key: id})
	}
	ctx, cancel := context.WithTimeout(k.p.ctx, changeTime)
	defer cancel()
	entry := kv.AppendBatch(nil, cmds...)
	return k.p.awaitRaft(ctx, func() raft.Future { return k.p.raft.Apply(entry, 0) })
}

// renew gives a session its full time again. contract.ErrNotLeader where another node leads.
func (k *keeper) renew(id string) (kv.Session, error) {
	v := k.p.view.Load()
	if !v.self || !v.ready || !k.p.trans.HasLease(v.term) {
		return kv.Session{}, contract.ErrNotLeader
	}
	s, ok := k.p.machine.Session(id)
	k.mu.Lock()
	defer k.mu.Unlock()
	if !ok || k.mu.ended[id] {
		return kv.Session{}, contract.ErrNoSession
	}
	if k.mu.term == v.term && s.TTLValue > 0 {
		k.mu.until[id] = time.Now().Add(sessionSlack * s.TTLValue)
	} // else the keeper's first look gives it all of its time
	return s, nil
}

// heardFrom is when a node last acknowledged something to this leader, now for itself and for one that others watch; zero
// for a node that nobody knows.
func (p *partition) heardFrom(node string) time.Time {
	if node == p.node {
		return time.Now()
	}
	var heard time.Time
	server := false
	for _, s := range p.running.Servers() {
		if peernet.NodeOf(string(s.ID)) == node {
			heard = later(heard, p.trans.Ack(s.ID).Sent)
			server = true
		}
	}
	if !server && slices.ContainsFunc(p.machine.Catalog().ChecksOf(node), func(c api.HealthCheck) bool { return c.CheckID == contract.SerfHealth }) {
		return time.Now() // the state machine ends its sessions when somebody says that the node is gone
	}
	return heard
}

// RenewSession implements httpapi.Sessioner: the leader has the clocks.
func (n *Node) RenewSession(ctx context.Context, partition, id string) (kv.Session, error) {
	p, err := n.serving(ctx, partition, contract.Default)
	if err != nil {
		return kv.Session{}, err
	}
	var s kv.Session
	err = p.atLeader(ctx, n.cfg.RetryWindow, func() (err error) {
		s, err = p.keeper.renew(id)
		return err
	}, func(ctx context.Context, to peernet.Peer) error {
		return p.carrier.ask(ctx, to, http.MethodPut, "/sessions/"+url.PathEscape(id)+"/renew", &s)
	})
	if err != nil {
		return kv.Session{}, fmt.Errorf("renewing a session: %w", err)
	}
	return s, nil
}
