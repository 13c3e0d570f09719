// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// ErrLogLost means that the log of a bootstrapped partition is gone, and with it votes and acknowledged entries.
var ErrLogLost = errors.New("the raft log is missing")

// The backoff of a server that waits for others. It starts short, because servers start at about the same time.
const (
	minRetry = 20 * time.Millisecond
	maxRetry = 500 * time.Millisecond
)

// stateOfLog determines whether the partition has a log. A missing log is lost, with its votes and acknowledged entries, if
// the store's identity or a snapshot shows that it existed. A term alone is not a log: the power failed before the first
// entry was written.
func (m *Manager) stateOfLog() (quorum.State, error) {
	st := m.r.Log()
	last, err := st.LastIndex()
	if err != nil {
		return "", err
	}
	term, err := optional(st.GetUint64([]byte(raftkey.CurrentTerm)))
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
		return quorum.Bootstrapped, nil
	case st.Identity.ServerID != "" || slices.Contains(st.Identity.Bootstrapped, st.Partition) || len(kept) > 0:
		return quorum.Lost, nil
	case len(promised) > 0:
		return quorum.Promised, nil
	}
	return quorum.Blank, nil
}

// recordLoss makes the status name a disk from which the log has vanished. The lineage that is left tells that from a store that
// was replaced or set aside.
func (m *Manager) recordLoss() {
	log := m.r.Log()
	if log.WasJoining() {
		return
	}
	if _, err := os.Stat(filepath.Join(log.Dir, lineage.FileName)); errors.Is(err, fs.ErrNotExist) {
		return
	}
	dirs, err := damage.ListEvidence(log.StorePath)
	if slices.ContainsFunc(dirs, func(dir string) bool { return !damage.Evidence(dir).OnSide() }) {
		return // repeated starts must not add up to damage.MaxEvidence
	}
	if err == nil {
		err = damage.EvidenceOf(log.StorePath, log.Partition, time.Now()).Record(log.Dir)
	}
	if err != nil {
		m.r.Logger().Warn("could not record the loss of the log", "error", err)
	}
}

// optional converts a stable store's error for a missing key into the zero value. Raft also recognizes it by its text.
func optional[T any](v T, err error) (T, error) {
	if err != nil && err.Error() == "not found" {
		var none T
		return none, nil
	}
	return v, err
}

// bootstrap creates the log together with the other servers, or joins them, and then starts raft. Until then the server
// responds only to hellos: one that lost its log must not vote. It also returns when ctx is done.
func (m *Manager) bootstrap(ctx context.Context) error {
	st := m.r.Log()
	if *m.logState.Load() == quorum.Lost && len(m.others.all()) == 0 {
		return fmt.Errorf("%w: the store's identity records that it was bootstrapped here. No other server has its entries: "+
			"restore the log, or keep this store and restore a snapshot into a new cluster; `holdfast snapshot salvage` builds one from what is left",
			ErrLogLost)
	}
	for delay := minRetry; ; {
		state := *m.logState.Load()
		greetings := m.greetAll(ctx)
		if err := refuseOlderGreeted(greetings); err != nil {
			return err
		}
		states, unresponsive, levels := survey(greetings)
		founder := st.Identity.New && state != quorum.Lost
		step, err := m.lineage.bootstrap(quorum.NextBootstrapStep(state, states, m.opts.New || st.Identity.New), greetings, founder)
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
		case quorum.Bootstrap:
			if err := m.createLog(slices.Min(append(slices.Collect(maps.Values(levels)), kv.LatestLevel()))); err != nil {
				return fmt.Errorf("bootstrapping the log: %w", err)
			}
			if m.opts.OnBootstrap != nil {
				m.opts.OnBootstrap()
			}
			err := m.run(m.node) // before setState, because a new server has no vote floor to restore
			m.setState(quorum.Bootstrapped)
			return err
		case quorum.Join:
			if founder && len(m.lineage.Record().ID.Recoveries) == 0 {
				// This server missed the bootstrap. Its identity is as old as the store, so it has lost nothing, and the
				// initial configuration already includes it.
				if err := m.createLog(0); err != nil { // the leader sends the remaining entries
					return fmt.Errorf("bootstrapping the log after the other servers: %w", err)
				}
				m.setState(quorum.Bootstrapped) // it restores its vote floor, because the store may be a copy
				return m.run(m.node)
			}
			id, err := m.joinAs()
			if err != nil {
				return err
			}
			return m.run(id)
		}
		m.reportBootstrapWait(state, unresponsive)
		if !retry.Sleep(ctx, delay) {
			return nil
		}
		delay = min(2*delay, maxRetry)
	}
}

// survey returns the states of the other servers, those that did not respond, and the latest level that each is known to support.
func survey(greetings []greeting) (states []quorum.State, unresponsive []string, levels map[string]uint64) {
	levels = map[string]uint64{}
	for _, g := range greetings {
		states = append(states, g.State)
		levels[g.server.Name] = g.Level
		if g.err != nil {
			unresponsive = append(unresponsive, fmt.Sprintf("%s at %s (%v)", g.server.Name, g.server.Address, g.err))
		}
	}
	return states, unresponsive, levels
}

// reportBootstrapWait reports what a server without a log is waiting for.
func (m *Manager) reportBootstrapWait(state quorum.State, unresponsive []string) {
	what := "the other servers are about to bootstrap the log"
	switch {
	case state == quorum.Lost:
		what = "its log is missing, and no responding server has one: it joins as soon as one does"
	case len(unresponsive) > 0:
		what = "bootstrapping requires all servers, because an unresponsive one may already have a log"
	}
	if len(unresponsive) > 0 {
		what += ". Silent: " + strings.Join(unresponsive, ", ")
	}
	m.reportWaiting(what)
}

var digits = strings.NewReplacer("0", "", "1", "", "2", "", "3", "", "4", "", "5", "", "6", "", "7", "", "8", "", "9", "")

// reportWaiting shows in the status what the server is waiting for, and logs it unless only a number has changed.
func (m *Manager) reportWaiting(what string) {
	if was := m.waiting.Swap(&what); was == nil || digits.Replace(*was) != digits.Replace(what) {
		m.log.Warn("this server is not yet a full member of the cluster", "because", what)
	}
}

func (m *Manager) setState(s quorum.State) { m.logState.Store(&s) }

// createLog creates the log with the configuration that every server was given. All write the same entry at index 1 in term
// 1, so their order does not matter. Unlike raft.BootstrapCluster, it resumes an interrupted bootstrap.
//
// The second entry sets the level, which is the latest that all servers support, or 0 if one has not reported it. Two servers must
// not write different entries at one index and term, so it is then omitted. Raft copies it from a leader that has it, and any other
// leader raises the level to the floor before it serves.
func (m *Manager) createLog(level uint64) error {
	st := m.r.Log()
	c := firstConfiguration(m.opts.Servers)
	if err := st.SetUint64([]byte(raftkey.CurrentTerm), 1); err != nil {
		return err
	}
	entries := []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(c)}}
	if level > 0 {
		entries = append(entries, &raft.Log{Index: 2, Term: 1, Type: raft.LogCommand, Data: kv.AppendBatch(nil, kv.Command{Op: kv.OpLevel, Index: level})})
	}
	if err := st.StoreLogs(entries); err != nil {
		return err
	}
	m.log.Info("bootstrapped the raft log", "servers", len(c.Servers))
	return store.MarkBootstrapped(st.StorePath, st.Partition)
}

// firstConfiguration returns the raft configuration of a new log.
func firstConfiguration(servers []contract.Server) raft.Configuration {
	var c raft.Configuration
	var taken []string // servers may have moved since they discovered each other
	for _, s := range servers {
		suffrage := raft.Voter
		if !s.Voter {
			suffrage = raft.Nonvoter
		}
		address := quorum.DistinctAddress(s.Address, taken)
		taken = append(taken, address)
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(s.Name), Address: raft.ServerAddress(address), Suffrage: suffrage})
	}
	return c
}

// joinAs gives the store a new server ID. The previous server's votes and entries are lost, so this one must not be
// mistaken for it. The cluster has the entries, and the leader admits the new server (autopilot.go).
func (m *Manager) joinAs() (string, error) {
	var suffix [4]byte
	if _, err := rand.Read(suffix[:]); err != nil {
		return "", err
	}
	id := m.node + "." + hex.EncodeToString(suffix[:])
	if err := m.r.Log().JoinAs(id); err != nil {
		return "", err
	}
	m.setState(quorum.Lost)
	m.log.Warn("the cluster has a log but this store does not: joining as a new server, as a non-voter until it has caught up", "server", id)
	return id, nil
}
