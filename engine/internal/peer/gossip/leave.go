// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/serf/serf"
)

// ErrUnknown means that no member has the given name.
var ErrUnknown = errors.New("No node found with name") //nolint:staticcheck // Consul's text, capital and all

// Leave announces a graceful leave. It returns when the leave has propagated or ctx is done.
func (p *Pool) Leave(ctx context.Context) error {
	s := p.serf.Load()
	if s == nil || p.left.Swap(true) {
		return nil
	}
	select { // save the leave
	case p.dirty <- struct{}{}:
	default:
	}
	done := make(chan error, 1) // buffered, so that the send never blocks
	go func() {
		defer close(p.leaving)
		p.awaitJoin()
		err := s.Leave()
		time.Sleep(p.cfg.Probe) // the node responds to probes until the others have heard of its leave
		p.confirmLeave(s)
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

const maxJoinWait = 3 * time.Second

// awaitJoin waits for a join in progress, unless an unresponsive seed delays it. Serf announces the node at the end of a join,
// which would cancel an earlier leave, so that the node would count as failed.
func (p *Pool) awaitJoin() {
	select {
	case p.joining <- struct{}{}:
		<-p.joining
	case <-time.After(maxJoinWait):
	}
}

// ForceLeave marks a failed member as left, or with prune removes it entirely. It does not affect a live member.
func (p *Pool) ForceLeave(name string, prune bool) error {
	s := p.serf.Load()
	switch {
	case s == nil:
		return p.notReady()
	case !slices.ContainsFunc(p.Members(), func(m Member) bool { return m.Name == name }):
		return fmt.Errorf("%w '%s'", ErrUnknown, name)
	}
	// A live member cannot be relied on to refute the leave: the broadcast may be lost, and serf erases a pruned member regardless.
	for _, m := range p.Members() {
		if m.Name == name && m.Status == Alive && len(p.reachable(context.Background(), []Seed{{m.Name, m.Address}})) > 0 {
			return nil
		}
	}
	force := s.RemoveFailedNode
	if prune {
		force = s.RemoveFailedNodePrune
	}
	if err := force(name); err != nil {
		return err
	}
	p.refreshMemberSet()
	return nil
}

// confirmLeave sends the node's final state to each server. The broadcast of a leave can be lost, and serf ignores it after a state
// exchange with a member that has already received it. In both cases the node would count as failed.
func (p *Pool) confirmLeave(s *serf.Serf) {
	members := p.Members()
	done := make(chan struct{}, len(members)) // one value per exchange; never closed
	pending := 0
	for _, m := range members {
		if m.Tags["role"] != "consul" || m.Status != Alive || m.Name == p.cfg.Node {
			continue
		}
		pending++
		go func() { // bounded by memberlist's TCP timeout
			if _, err := s.Memberlist().Join([]string{Seed{m.Name, m.Address}.String()}); err != nil {
				p.log.Debug("cannot confirm the leave", "server", m.Name, "error", err)
			}
			done <- struct{}{}
		}()
	}
	timeout := time.After(p.cfg.Probe)
	for range pending {
		select {
		case <-done:
		case <-timeout:
			return
		}
	}
}

// Reaped reports whether gossip has dropped a member within the last SettleTime, either because the member was pruned or
// because it had been failed for longer than ReconnectTimeout.
func (p *Pool) Reaped(name string) bool {
	_, ok := p.reaped.Load(name)
	return ok
}

func (p *Pool) noteReaped(e serf.MemberEvent) {
	for _, m := range e.Members {
		if e.Type == serf.EventMemberReap {
			p.reaped.Store(m.Name, time.Now())
			p.wg.Go(func() { p.readmit(m.Name) })
			if udp := p.transport.Load().udp; udp != nil {
				udp.forget(m.Name)
			}
		} else {
			p.reaped.Delete(m.Name)
		}
	}
}

func (p *Pool) expireReaped() {
	for name, v := range p.reaped.Range {
		if at, _ := v.(time.Time); time.Since(at) > p.SettleTime() {
			p.reaped.Delete(name)
		}
	}
}
