// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"time"

	"github.com/hashicorp/serf/serf"
)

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
