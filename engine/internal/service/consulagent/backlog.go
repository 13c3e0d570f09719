// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A refusal may be temporary: for example, the agent caches an outdated token for 30 s.
const (
	retryInterval = 5 * time.Second
	retryFor      = 10 * time.Minute
)

// A backlog is what the agent has not taken back. The node may have the only definition of these entries.
type backlog struct {
	// steps were refused, or depend on one that was.
	steps   []step
	refused map[key]error
	// states has the agent's version of each entry that has a step.
	states     map[key]entryState
	due, until time.Time // of the retries
}

// An entryState changes when an entry of the agent is registered or deregistered.
type entryState struct {
	listed  bool
	service *storedService
	check   *storedCheck
}

func stateOf(s *sources, k key) entryState {
	if k.table == serviceTable {
		_, listed := s.listed.services[k.id]
		return entryState{listed: listed, service: s.stored.services[k.id]}
	}
	_, listed := s.listed.checks[k.id]
	return entryState{listed: listed, check: s.stored.checks[k.id]}
}

// watch records the agent's versions of the entries.
func (b *backlog) watch(s *sources) {
	b.states = map[key]entryState{}
	for i := range b.steps {
		k := b.steps[i].about
		b.states[k] = stateOf(s, k)
	}
}

func (b *backlog) has(k key) bool {
	return slices.ContainsFunc(b.steps, func(st step) bool { return st.about == k })
}

// forgetChanged drops the entries that a client has registered or deregistered in the agent meanwhile.
func (b *backlog) forgetChanged(s *sources) {
	b.steps = slices.DeleteFunc(b.steps, func(st step) bool { return b.states[st.about] != stateOf(s, st.about) })
	maps.DeleteFunc(b.refused, func(k key, _ error) bool { return !b.has(k) })
}

// keep adds the node's version of the entries that the agent lacks because it has refused them.
func (b *backlog) keep(s *sources, t *translation) {
	kept := map[string]bool{}
	for id, entry := range s.current.Services {
		if !t.hasOwner(id) && b.has(serviceKey(id)) {
			t.entries.Services[id] = entry
			kept[id] = true
		}
	}
	for id, entry := range s.current.Checks {
		_, translated := t.entries.Checks[id]
		owner := entry.Definition.ServiceID
		if !translated && t.hasOwner(owner) && (kept[owner] || b.has(checkKey(id))) {
			t.entries.Checks[id] = entry
		}
	}
}

func (b *backlog) sentences() (all []string) {
	for k, why := range b.refused {
		all = append(all, fmt.Sprintf("the Consul agent refused to take back the state of %v (%v): register or deregister it there, or restart this node to accept that", k, why))
	}
	slices.Sort(all)
	return all
}

// retryUndone sends the backlog again if that is due. The time of an outage does not count against retryFor.
func (m *Mirror) retryUndone(ctx context.Context) {
	b := &m.undone
	if len(b.steps) == 0 || m.mayBeFenced() || time.Now().Before(b.due) || b.due.After(b.until) {
		return
	}
	err := m.resend(ctx)
	b.due = time.Now().Add(retryInterval)
	if err != nil {
		m.cfg.Logger.Debug("cannot send the refused entries to the Consul agent again", "error", err)
		b.until = time.Now().Add(retryFor)
	}
}

func (m *Mirror) resend(ctx context.Context) error {
	b := &m.undone
	s, err := m.read(ctx)
	if err != nil {
		return err
	}
	b.forgetChanged(s)
	undone, refused, failure := m.execute(ctx, b.steps)
	b.steps = undone
	maps.Copy(b.refused, refused)
	s, err = m.read(ctx) // the steps that have succeeded are no change by a client
	if err != nil {
		return err
	}
	b.watch(s)
	return failure
}
