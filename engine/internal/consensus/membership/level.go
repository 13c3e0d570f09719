// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Level returns the partition's format level, and the latest one that each server supports.
func (m *Manager) Level(ctx context.Context) (api.Level, error) {
	if !m.r.Running() {
		return api.Level{}, contract.ErrNoLeader
	}
	unknown := m.r.Readable(ctx) != nil // a recovery still needs to know which servers respond
	var greetings []greeting
	var asking sync.WaitGroup
	leaderless := m.r.LeaderInfo().Addr == ""
	if leaderless {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
			defer cancel()
			greetings = m.greetAll(ctx)
		})
	}
	all := m.levels(ctx)
	asking.Wait()
	if unknown {
		all.Level = 0
	}
	if leaderless {
		self := raft.Server{ID: raft.ServerID(m.r.ID()), Address: raft.ServerAddress(m.address)}
		all.Recovery = recoveryServers(self, m.r.Raft().Servers(), m.r.Raft().LastPosition(), all.Servers, greetings)
	}
	return all, nil
}

// RaiseLevel raises the format level to the latest that all servers support. The request is forwarded to the leader, which
// can keep servers from joining meanwhile.
func (m *Manager) RaiseLevel(ctx context.Context) error {
	v := m.r.LeaderInfo()
	switch {
	case v.Addr == "":
		return contract.ErrNoLeader
	case v.Self:
		return m.autopilot.raise(ctx)
	}
	h := m.hello()
	h.Raise = true
	w, err := m.ask(ctx, peernet.NodeOf(v.ID), v.Addr, h)
	switch {
	case err != nil:
		return fmt.Errorf("contacting the leader, %s: %w", v.ID, err)
	case !w.Leads:
		return fmt.Errorf("%w: %s did not raise the level: try again", contract.ErrRefused, v.ID)
	case w.Why != "":
		return refusal(w.Why)
	}
	return nil
}

// raiseFor raises the level on behalf of another node, and returns the reason if that fails.
func (m *Manager) raiseFor(conn net.Conn) string {
	ctx, cancel := context.WithTimeout(m.ctx, changeTimeout)
	defer cancel()
	err := conn.SetDeadline(time.Now().Add(2 * changeTimeout))
	if err == nil {
		err = m.autopilot.raise(ctx)
	}
	if why, ok := errors.AsType[refusal](err); ok {
		return string(why)
	} else if err != nil {
		return err.Error()
	}
	return ""
}

// levels asks every server in the configuration for the latest level that it supports.
func (m *Manager) levels(ctx context.Context) api.Level {
	ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
	defer cancel()
	all := api.Level{Level: m.r.State().Level(), Servers: map[string]uint64{}}
	var mu sync.Mutex // guards all.Servers
	var wg sync.WaitGroup
	for _, s := range m.r.Raft().Servers() {
		wg.Go(func() {
			level := m.levelOf(ctx, s)
			mu.Lock()
			defer mu.Unlock()
			all.Servers[string(s.ID)] = level
		})
	}
	wg.Wait()
	if len(all.Servers) > 0 {
		all.Known = slices.Min(slices.Collect(maps.Values(all.Servers)))
	}
	return all
}

// levelOf returns the latest level that a server supports, or 0 if it does not respond.
func (m *Manager) levelOf(ctx context.Context, s raft.Server) uint64 {
	if string(s.ID) == m.r.ID() {
		return kv.LatestLevel()
	}
	w, err := m.greet(ctx, peernet.NodeOf(string(s.ID)), string(s.Address))
	if err != nil || w.ID != string(s.ID) {
		return 0
	}
	return w.Level
}

// raise raises the partition to the latest level that all its servers support.
func (a *autopilot) raise(ctx context.Context) error {
	if err := a.changing.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.changing.Release(1)
	m := a.m
	if m.r.State().Level() >= kv.LatestLevel() {
		return nil
	}
	all := m.levels(ctx)
	var unresponsive []string
	for id, level := range all.Servers {
		if level == 0 {
			unresponsive = append(unresponsive, id)
		}
	}
	slices.Sort(unresponsive)
	switch {
	case len(unresponsive) > 0:
		return refusal(strings.Join(unresponsive, ", ") + " does not respond, and may run an older version: upgrade or remove it first")
	case all.Known <= all.Level:
		return nil
	}
	if err := m.r.Propose(ctx, kv.Command{Op: kv.OpLevel, Index: all.Known}); err != nil {
		return err
	}
	m.log.Info("format level raised: older versions cannot read data written from now on", "level", all.Known)
	return nil
}

// A refusal is contract.ErrRefused with a reason that can be sent to another server.
type refusal string

func (r refusal) Error() string { return contract.ErrRefused.Error() + ": " + string(r) }
func (refusal) Unwrap() error   { return contract.ErrRefused }
