// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
)

// ErrLogLost means that the log of a bootstrapped partition is gone, and with it votes and acknowledged entries.
var ErrLogLost = errors.New("the raft log is gone")

// keyCurrentTerm is raft's.
var keyCurrentTerm = []byte("CurrentTerm")

// stateOfLog says whether the partition has a log. What the store's identity or
// a snapshot remembers of one that is gone makes it a lost one: votes and
// acknowledged entries went with it. A term alone is no log: the power was cut when the
// first entry was to follow.
func (m *Manager) stateOfLog() (quorum.State, error) {
	st := m.r.Log()
	last, err := st.LastIndex()
	if err != nil {
		return "", err
	}
	term, err := optional(st.GetUint64(keyCurrentTerm))
	if err != nil {
		return "", err
	}
	kept, err := m.r.Snapshots().List()
	if err != nil {
		return "", err
	}
	promised, err := optional(st.Get(logstore.KeyPromised))
	if err != nil {
		return "", err
	}
	switch {
	case last > 0 || len(kept) > 0 && term > 0:
		return quorum.Begun, nil
	case st.Identity.ServerID != "" || slices.Contains(st.Identity.Bootstrapped, st.Partition) || len(kept) > 0:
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

// bootstrap gives a partition without a log its place: it begins the log with the
// other servers, or joins them, and then has raft run. Until then it answers
// hello alone: whoever forgot a log must not vote. It returns with ctx, too.
func (m *Manager) bootstrap(ctx context.Context) error {
	st := m.r.Log()
	if *m.logState.Load() == quorum.Lost && len(m.others.all()) == 0 {
		return fmt.Errorf("%w: the store's identity says that it was begun here. There is no other server that has its entries: put the log back, or begin with an empty store",
			ErrLogLost)
	}
	for delay := minRetry; ; {
		state := *m.logState.Load()
		greetings := m.greetAll(ctx)
		states, silent, level := survey(greetings)
		founder := st.Identity.New && state != quorum.Lost
		step, err := m.lineage.bootstrap(quorum.Begin(state, states, m.opts.New || st.Identity.New), greetings, founder)
		if err != nil {
			return err
		}
		switch step {
		case quorum.Promise:
			if err := st.Set(logstore.KeyPromised, []byte{1}); err != nil {
				return err
			}
			m.setState(quorum.Promised)
			delay = minRetry
			continue
		case quorum.Found:
			if err := m.createLog(level); err != nil {
				return fmt.Errorf("beginning the log: %w", err)
			}
			err := m.run(m.node) // as one that can have promised nothing yet
			m.setState(quorum.Begun)
			return err
		case quorum.Join:
			if founder && len(m.lineage.Record().ID.Recoveries) == 0 {
				// It was not there when the others began. What its identity says is as old as
				// the store, so it has forgotten nothing, and has the place that they keep for it.
				if err := m.createLog(kv.FirstLevel); err != nil { // the leader has the rest
					return fmt.Errorf("beginning the log behind the others: %w", err)
				}
				m.setState(quorum.Begun) // it asks what it may have promised: the store may be a copy
				return m.run(m.node)
			}
			id, err := m.joinAs()
			if err != nil {
				return err
			}
			return m.run(id)
		}
		m.wait(state, silent)
		select {
		case <-time.After(delay):
			delay = min(2*delay, maxRetry)
		case <-ctx.Done():
			return nil
		}
	}
}

// How often a server that waits for others asks them: often at first, since
// they start at about the same time.
const (
	minRetry = 20 * time.Millisecond
	maxRetry = 500 * time.Millisecond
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
func (m *Manager) wait(state quorum.State, silent []string) {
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
	m.reportWaiting(what)
}

var digits = strings.NewReplacer("0", "", "1", "", "2", "", "3", "", "4", "", "5", "", "6", "", "7", "", "8", "", "9", "")

// reportWaiting has the status say what the server waits for, and logs it where more than a
// number in it is new.
func (m *Manager) reportWaiting(what string) {
	if was := m.waiting.Swap(&what); was == nil || digits.Replace(*was) != digits.Replace(what) {
		m.log.Warn("this server is no full member of the cluster yet", "because", what)
	}
}

func (m *Manager) setState(s quorum.State) { m.logState.Store(&s) }

// createLog begins the log with the configuration that every server was given. All
// write the same entry at index 1 in term 1, so it does not matter who is first. It
// is raft.BootstrapCluster but for one that was interrupted, which it goes on with.
//
// A new cluster has nothing that an older program could want to read, and is at once at the newest level that all
// servers know. Who knows less of the others writes the first entry alone, and gets the second, or loses it, as any
// server does whose log is not that of the leader.
func (m *Manager) createLog(level uint64) error {
	st := m.r.Log()
	var c raft.Configuration
	for _, s := range m.opts.Servers {
		suffrage := raft.Voter
		if !s.Voter {
			suffrage = raft.Nonvoter
		}
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s.Name), Address: raft.ServerAddress(s.Address), Suffrage: suffrage})
	}
	if err := st.SetUint64(keyCurrentTerm, 1); err != nil {
		return err
	}
	entries := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}}
	if level > kv.FirstLevel {
		entries = append(entries, &raft.Log{Index: 2, Term: 1, Type: raft.LogCommand, Data: kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: level})})
	}
	if err := st.StoreLogs(entries); err != nil {
		return err
	}
	m.log.Info("the log was begun", "servers", len(c.Servers))
	return store.MarkBootstrapped(st.StorePath, st.Partition)
}

// joinAs makes the store another server than the one that was here: that one's
// votes and entries are lost, and nobody may take this one for it. The cluster
// has its entries, so the leader takes the new server in (members.go).
func (m *Manager) joinAs() (string, error) {
	var word [4]byte
	if _, err := rand.Read(word[:]); err != nil {
		return "", err
	}
	id := m.node + "." + hex.EncodeToString(word[:])
	if err := store.SetServerID(m.r.Log().StorePath, id); err != nil {
		return "", err
	}
	m.setState(quorum.Lost)
	m.log.Warn("the cluster has a log and this store has none: it joins as a new server, without a vote until it has caught up", "server", id)
	return id, nil
}
