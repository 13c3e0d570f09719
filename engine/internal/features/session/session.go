// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Manager runs the parts of sessions and locks that need a clock, for one partition.
type Manager struct {
	replica feature.Replica
	log     hclog.Logger
	expirer expirer
	delays  delayTimers
}

// New returns the session manager of a replica. The caller must install its Hooks.
func New(r feature.Replica, log hclog.Logger) *Manager {
	return &Manager{replica: r, log: log}
}

// Hooks returns the hooks to install in the replica.
func (m *Manager) Hooks() feature.Hooks {
	return feature.Hooks{
		Run: m.expireDelays, Lead: m.expireSessions, Applied: m.timeDelays,
		Restored: func() { m.delays.Start(m.replica.State().LockDelays()...) },
		Routes: map[string]feature.Route{
			"PUT /sessions/{id}/renew": func(l feature.Leader, r *http.Request) (any, error) {
				return m.renew(r.Context(), l, r.PathValue("id"))
			},
		},
	}
}

// Renew restarts the TTL of a session. It returns contract.ErrNoSession if the session is gone.
func (m *Manager) Renew(ctx context.Context, id string) (s kv.Session, err error) {
	err = m.replica.AtLeader(ctx, feature.Call{
		Method: http.MethodPut, Path: "/sessions/" + url.PathEscape(id) + "/renew", Response: &s,
		Local: func(l feature.Leader) (err error) {
			s, err = m.renew(ctx, l, id)
			return err
		},
	})
	if err != nil && !errors.Is(err, contract.ErrNotReady) {
		err = fmt.Errorf("renewing a session: %w", err)
	}
	return s, err
}

// renew restarts the TTL on the leader, and stops the session's idle timer, which later leaders would deduct.
func (m *Manager) renew(ctx context.Context, l feature.Leader, id string) (kv.Session, error) {
	// Read the timer before restarting the TTL. In the opposite order, the term's first check could deduct the timer
	// between the two steps, and another request could stop it.
	_, running := m.replica.State().IdleTimers().Session(id)
	s, err := m.restartTTL(ctx, l, id)
	if err != nil || !running {
		return s, err
	}
	if _, err := m.replica.Apply(ctx, kv.StopIdleSession(id)); err != nil {
		return kv.Session{}, fmt.Errorf("%w: %w", contract.ErrNotLeader, err) // the caller retries
	}
	// Restart the TTL again, which confirms the leadership: if a successor has applied the command, it had already deducted
	// the timer.
	return m.restartTTL(ctx, l, id)
}

// restartTTL confirms the leadership first: a deposed leader would renew a session that its successor lets expire.
func (m *Manager) restartTTL(ctx context.Context, l feature.Leader, id string) (kv.Session, error) {
	if err := l.Confirm(ctx); err != nil {
		return kv.Session{}, err
	}
	s, ok := m.replica.State().Session(id)
	if !ok || !m.expirer.renew(l.Term(), &s, time.Now()) {
		return kv.Session{}, contract.ErrNoSession
	}
	return s, nil
}

// expireSessions invalidates the sessions that are due, for one term.
func (m *Manager) expireSessions(ctx context.Context, l feature.Leader) {
	e, state := &m.expirer, m.replica.State()
	since := time.Now()
	e.lead(l.Term(), since, state.IdleTimers().Nodes())
	defer e.lead(0, time.Time{}, nil)
	var timers sync.WaitGroup
	defer timers.Wait()
	timers.Go(func() { m.runIdleTimers(ctx, l, since) })
	// The first check is immediate, because the term may be short.
	for pause := time.Duration(0); sleep(ctx, pause); pause = checkInterval {
		if changed := state.SessionsChanged(); changed != e.at {
			e.track(state.Sessions(""))
			e.at = changed
		}
		var cmds []kv.Command
		for _, id := range e.due(time.Now(), state.IdleTimers().Session, func(node string) time.Time { return m.lastSeen(l, node) }) {
			cmds = append(cmds, e.end(id))
		}
		err := feature.ProposeAll(cmds, func(batch ...kv.Command) error {
			err := l.Propose(ctx, batch...)
			if err == nil {
				m.log.Info("sessions invalidated", "sessions", len(batch), "first", batch[0].Key)
			}
			return err
		})
		if err != nil { // the next tick retries
			m.log.Debug("could not invalidate sessions; retrying", "sessions", len(cmds), "error", err)
		}
	}
}

// lastSeen returns when a node was last known to be alive, or zero for an unknown node.
func (m *Manager) lastSeen(l feature.Leader, node string) time.Time {
	at, isServer := l.LastContact(node)
	if isServer {
		return at
	}
	if _, ok := m.replica.State().Catalog().CheckOf(node, contract.SerfHealth); ok {
		return time.Now() // the state machine invalidates its sessions when that check fails
	}
	return at
}

// timeDelays starts the timers of the lock delays that an entry has caused. The state machine keeps none below level 6.
func (m *Manager) timeDelays() {
	for _, e := range m.replica.State().TakeEnded() {
		if e.Index != 0 {
			m.delays.Start(e)
		}
	}
}

// expireDelays runs the timers on every server, so that a new leader can expire the lock delays on time.
func (m *Manager) expireDelays(ctx context.Context) {
	m.delays.Run(ctx.Done(), m.replica.State(), func(cmds ...kv.Command) error {
		if l := m.replica.Status().Leader; l != nil {
			return l.Propose(ctx, cmds...)
		}
		return contract.ErrNotLeader
	})
}
