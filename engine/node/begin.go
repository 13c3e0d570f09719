// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
)

// keyCurrentTerm is raft's.
var keyCurrentTerm = []byte("CurrentTerm")

// stateOfLog says whether the partition has a log. What the store's identity or
// a snapshot remembers of one that is gone makes it a lost one: votes and
// acknowledged entries went with it. A term alone is no log: the power was cut when the
// first entry was to follow.
func (p *partition) stateOfLog(st *stores.Log, snaps raft.SnapshotStore) (quorum.State, error) {
	last, err := p.logs.LastIndex()
	if err != nil {
		return "", err
	}
	term, err := optional(p.logs.GetUint64(keyCurrentTerm))
	if err != nil {
		return "", err
	}
	kept, err := snaps.List()
	if err != nil {
		return "", err
	}
	promised, err := optional(p.logs.Get(logstore.KeyPromised))
	if err != nil {
		return "", err
	}
	switch {
	case last > 0 || len(kept) > 0 && term > 0:
		return quorum.Begun, nil
	case st.Identity.ServerID != "" || slices.Contains(st.Identity.Bootstrapped, p.name) || len(kept) > 0:
		return quorum.Lost, nil
	case len(promised) > 0:
		return quorum.Promised, nil
	}
	return quorum.Blank, nil
}

// optional takes a stable store's answer for a missing key for none. Raft, too,
// tells it by its text.
func optional[T any](v T, err error) (T, error) {
	if err != nil && err.Error() == "not found" {
		var none T
		return none, nil
	}
	return v, err
}

// begin gives a partition without a log its place: it begins the log with the
// other servers, or joins them, and then has raft run. Until then it answers
// hello alone: whoever forgot a log must not vote. It returns with ctx, too.
func (p *partition) begin(ctx context.Context, st *stores.Log, cfg *Config, snaps raft.SnapshotStore) error {
	if *p.logState.Load() == quorum.Lost && len(p.others.all()) == 0 {
		return fmt.Errorf("%w: the store's identity says that it was begun here. There is no other server that has its entries: put the log back, or begin with an empty store",
			ErrLogLost)
	}
	for delay := beginEvery; ; {
		state := *p.logState.Load()
		greetings := p.greetAll(ctx)
		states, silent, level := survey(greetings)
		founder := st.Identity.New && state != quorum.Lost
		step, err := p.lineage.begin(quorum.Begin(state, states, cfg.New || st.Identity.New), greetings, founder)
		if err != nil {
			return err
		}
		switch step {
		case quorum.Promise:
			if err := p.logs.Set(logstore.KeyPromised, []byte{1}); err != nil {
				return err
			}
			p.setState(quorum.Promised)
			delay = beginEvery
			continue
		case quorum.Found:
			if err := p.found(st, cfg, level); err != nil {
				return fmt.Errorf("beginning the log: %w", err)
			}
			err := p.run(cfg, snaps, p.node) // as one that can have promised nothing yet
			p.setState(quorum.Begun)
			return err
		case quorum.Join:
			if founder && len(p.lineage.Record().ID.Recoveries) == 0 {
				// It was not there when the others began. What its identity says is as old as
				// the store, so it has forgotten nothing, and has the place that they keep for it.
				if err := p.found(st, cfg, kv.FirstLevel); err != nil { // the leader has the rest
					return fmt.Errorf("beginning the log behind the others: %w", err)
				}
				p.setState(quorum.Begun) // it asks what it may have promised: the store may be a copy
				return p.run(cfg, snaps, p.node)
			}
			id, err := p.joinAs(st)
			if err != nil {
				return err
			}
			return p.run(cfg, snaps, id)
		}
		p.wait(state, silent)
		select {
		case <-time.After(delay):
			delay = min(2*delay, beginRarely)
		case <-ctx.Done():
			return nil
		}
	}
}

// How often a server that waits for others asks them: often at first, since
// they start at about the same time.
const (
	beginEvery  = 20 * time.Millisecond
	beginRarely = 500 * time.Millisecond
)

// survey returns the states of the other servers. silent names those that did not answer, and level is the newest that
// all are known to know.
func survey(greetings []greeting) (states []quorum.State, silent []string, level uint64) {
	level = kv.LatestLevel()
	for _, g := range greetings {
		states = append(states, g.State)
		level = max(kv.FirstLevel, min(level, g.Level))
		if g.err != nil {
			silent = append(silent, fmt.Sprintf("%s at %s (%v)", g.server.Name, g.server.Address, g.err))
		}
	}
	return states, silent, level
}

// wait says, once, what a server without a log waits for.
func (p *partition) wait(state quorum.State, silent []string) {
	what := "the other servers are about to begin the log"
	switch {
	case state == quorum.Lost:
		what = "its log is gone, and none of the servers that answer has one: it joins when one does"
	case len(silent) > 0:
		what = "a log is begun by all servers together, and one that does not answer may have it"
	}
	if len(silent) > 0 {
		what += ". Silent: " + strings.Join(silent, ", ")
	}
	p.waits(what)
}

var digits = strings.NewReplacer("0", "", "1", "", "2", "", "3", "", "4", "", "5", "", "6", "", "7", "", "8", "", "9", "")

// waits has the status say what the server waits for, and logs it where more than a
// number in it is new.
func (p *partition) waits(what string) {
	if was := p.waiting.Swap(&what); was == nil || digits.Replace(*was) != digits.Replace(what) {
		p.log.Warn("this server is no full member of the cluster yet", "because", what)
	}
}

func (p *partition) setState(s quorum.State) { p.logState.Store(&s) }

// found begins the log with the configuration that every server was given. All
// write the same entry at index 1 in term 1, so it does not matter who is first. It
// is raft.BootstrapCluster but for one that was interrupted, which it goes on with.
//
// A new cluster has nothing that an older program could want to read, and is at once at the newest level that all
// servers know. Who knows less of the others writes the first entry alone, and gets the second, or loses it, as any
// server does whose log is not that of the leader.
func (p *partition) found(st *stores.Log, cfg *Config, level uint64) error {
	var c raft.Configuration
	for _, s := range cfg.Servers {
		suffrage := raft.Voter
		if !s.Voter {
			suffrage = raft.Nonvoter
		}
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s.Name), Address: raft.ServerAddress(s.Address), Suffrage: suffrage})
	}
	if err := p.logs.SetUint64(keyCurrentTerm, 1); err != nil {
		return err
	}
	entries := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}}
	if level > kv.FirstLevel {
		entries = append(entries, &raft.Log{Index: 2, Term: 1, Type: raft.LogCommand, Data: kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: level})})
	}
	if err := p.logs.StoreLogs(entries); err != nil {
		return err
	}
	p.log.Info("the log was begun", "servers", len(c.Servers))
	return store.MarkBootstrapped(st.StorePath, p.name)
}

// joinAs makes the store another server than the one that was here: that one's
// votes and entries are lost, and nobody may take this one for it. The cluster
// has its entries, so the leader takes the new server in (members.go).
func (p *partition) joinAs(st *stores.Log) (string, error) {
	var word [4]byte
	if _, err := rand.Read(word[:]); err != nil {
		return "", err
	}
	id := p.node + "." + hex.EncodeToString(word[:])
	if err := store.SetServerID(st.StorePath, id); err != nil {
		return "", err
	}
	p.setState(quorum.Lost)
	p.log.Warn("the cluster has a log and this store has none: it joins as a new server, without a vote until it has caught up", "server", id)
	return id, nil
}
