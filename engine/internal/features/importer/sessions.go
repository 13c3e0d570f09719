// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package importer

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// concurrentCommands is how many commands are in flight at once, so that they share log entries.
const concurrentCommands = 128

// A session is one that a move copies.
type session struct {
	kv.Session
	locks [][]byte
	lost  bool
}

// sessionsOf validates and converts sessions.
func sessionsOf(all []migrateproto.Session) ([]session, error) {
	sessions := make([]session, len(all))
	for i := range all {
		from := &all[i]
		ttl, err := time.ParseDuration(cmp.Or(from.TTL, "0s"))
		if err != nil || ttl < 0 || ttl > maxTTL {
			return nil, fmt.Errorf("%w: session %.40q has the TTL %.20q", kv.ErrInvalid, from.ID, from.TTL)
		}
		s := kv.Session{
			ID: from.ID, Name: from.Name, Node: from.Node, LockDelay: min(from.LockDelay, kv.MaxLockDelay), Delete: from.Behavior == "delete",
			TTL: from.TTL, TTLValue: ttl, NodeChecks: from.NodeChecks,
		}
		for _, check := range from.ServiceChecks {
			s.ServiceChecks = append(s.ServiceChecks, check.ID)
		}
		cmd := kv.NewSession(&s)
		if err := cmd.Validate(); err != nil {
			return nil, err
		}
		sessions[i] = session{s, from.Locks, from.Lost}
	}
	return sessions, nil
}

// maxTTL is the longest TTL of a session in both products.
const maxTTL = 24 * time.Hour

// createSessions creates sessions and gives them their locks, without changing the values of the keys.
func (mig *Migration) createSessions(ctx context.Context, record *kv.Object, sessions []session) error {
	if len(sessions) == 0 {
		return nil
	}
	err := concurrently(ctx, len(sessions), func(ctx context.Context, i int) error { return mig.createSession(ctx, &sessions[i]) })
	if err != nil {
		return err
	}
	m, err := mig.state(ctx)
	if err != nil {
		return err
	}
	var locks [][]kv.TxnOp
	var ends []kv.Command
	for i := range sessions {
		s := &sessions[i]
		for _, key := range s.locks {
			lock := kv.TxnOp{Verb: kv.VerbLock, Key: string(key), Session: s.ID}
			if found := m.Keyspace().Get(lock.Key); found.Found {
				lock.Value, lock.Flags = found.Entries[0].Value, found.Entries[0].Flags
			}
			locks = append(locks, []kv.TxnOp{lock})
		}
		if s.lost {
			ends = append(ends, kv.Command{Op: kv.OpEndSession, Key: s.ID})
		}
	}
	if err := mig.write(ctx, record, locks); err != nil {
		return err
	}
	return mig.applyAll(ctx, ends)
}

// createSession marks the session as lost if one of its checks fails in this cluster, and creates it without them.
func (mig *Migration) createSession(ctx context.Context, s *session) error {
	res, err := mig.replica.Apply(ctx, kv.NewSession(&s.Session))
	if err == nil && res.Code == kv.CodeNoCheck {
		s.lost, s.NodeChecks, s.ServiceChecks = true, nil, nil
		res, err = mig.replica.Apply(ctx, kv.NewSession(&s.Session))
	}
	if err == nil && !res.OK {
		return fmt.Errorf("%w: session %q exists already, or cannot be created: %s", contract.ErrRefused, s.ID, res.Message)
	}
	return err
}

// endSessions removes the sessions, locks and lock delays of m. It releases the locks first, so that no key is deleted.
func (mig *Migration) endSessions(ctx context.Context, m *kv.StateMachine, record *kv.Object) error {
	var cmds []kv.Command
	for _, s := range m.Sessions("") {
		cmds = append(cmds, kv.Command{Op: kv.OpEndSession, Key: s.ID})
	}
	if len(cmds) > 0 {
		if err := mig.write(ctx, record, releases(m)); err != nil {
			return err
		}
	}
	for _, delay := range m.LockDelays() {
		cmds = append(cmds, kv.Command{Op: kv.OpExpireDelay, Key: string(delay.Keys[0]), Index: delay.Index})
	}
	return mig.applyAll(ctx, cmds)
}

// releases returns the operations that release all locks.
func releases(m *kv.StateMachine) (groups [][]kv.TxnOp) {
	for e := range m.Keyspace().Entries("", "") {
		if e.Session != "" {
			groups = append(groups, []kv.TxnOp{{Verb: kv.VerbUnlock, Key: e.Key, Value: e.Value, Flags: e.Flags, Session: e.Session}})
		}
	}
	return groups
}

func (mig *Migration) applyAll(ctx context.Context, cmds []kv.Command) error {
	return concurrently(ctx, len(cmds), func(ctx context.Context, i int) error {
		_, err := mig.replica.Apply(ctx, cmds[i])
		return err
	})
}

func concurrently(ctx context.Context, n int, do func(ctx context.Context, i int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrentCommands)
	for i := range n {
		group.Go(func() error { return do(ctx, i) })
	}
	return group.Wait()
}
