// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
)

// failFor is how long the agent may respond to the write of an entry with a server error before that counts as a refusal. It uses
// the same status for an outage of its servers and for some definitions that it will never accept.
const failFor = 30 * time.Second

// A refusal is an entry that the agent has not taken back.
type refusal struct {
	sentence string
	state    entryState // of the agent's version at that time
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

// Return makes the agent's registrations, statuses, maintenance and tokens those of the node, through the agent's API. After an
// error, such as an unreachable agent, it must be repeated.
//
// A write that the agent refuses for good is not an error. It is logged and, unless it sets a token, Adopt reports it until the
// agent's entry changes or the node restarts.
func (m *Mirror) Return(ctx context.Context) error { return m.inTurn(ctx, m.giveBack) }

func (m *Mirror) giveBack(ctx context.Context) error {
	if err := m.returnTokens(ctx); err != nil {
		return err
	}
	s, err := m.read(ctx)
	if err != nil {
		return err
	}
	configured, _ := m.cfg.Tokens.ServiceToken(true)
	steps := plan(s, nodeTokens{configured: configured, agent: m.cfg.Tokens.Token(acl.TokenAgent)})
	refused, err := m.execute(ctx, steps)
	if err != nil {
		return err
	}
	if len(refused) > 0 { // other steps may have changed the entries
		if s, err = m.read(ctx); err != nil {
			return err
		}
	}
	m.refused = map[key]refusal{}
	for k, why := range refused {
		m.cfg.Logger.Error("the Consul agent refuses to take back an entry", string(k.table), k.id, "error", why)
		sentence := fmt.Sprintf("the Consul agent refused to take back the state of %v (%v): register or deregister it there, or restart this node to accept that", k, why)
		m.refused[k] = refusal{sentence, stateOf(s, k)}
	}
	m.warnOfOmissions(s.current)
	return nil
}

// execute returns the entries that the agent refuses for good, and an error if the steps are worth repeating.
func (m *Mirror) execute(ctx context.Context, steps []step) (refused map[key]error, failure error) {
	refused = map[key]error{}
	failing := map[key]time.Time{}
	failed := func(k key) bool { return !failing[k].IsZero() }
	for i := range steps {
		st := &steps[i]
		if failed(st.about) || slices.ContainsFunc(st.needs, failed) {
			continue
		}
		err := m.send(ctx, st)
		if err == nil {
			continue
		}
		if statusOf(err) == 0 {
			return nil, err
		}
		since := cmp.Or(m.failing[st.about], time.Now())
		if isFinal(err) || time.Since(since) >= failFor {
			refused[st.about] = err
		} else {
			failure = cmp.Or(failure, fmt.Errorf("the Consul agent fails to take back %v (%w): see its log", st.about, err))
		}
		failing[st.about] = since
	}
	if failure == nil {
		clear(failing)
	}
	m.failing = failing
	return refused, failure
}

// isFinal reports whether repeating a request that the agent has failed cannot help.
func isFinal(err error) bool {
	status := statusOf(err)
	if status == http.StatusInternalServerError {
		return strings.Contains(err.Error(), "Scripts are disabled")
	}
	return status < http.StatusInternalServerError && status != http.StatusTooManyRequests
}

// send returns the denial of the first token if the agent denies all.
func (m *Mirror) send(ctx context.Context, st *step) (denial error) {
	for _, token := range st.tokens {
		_, err := m.agent.do(ctx, st.request, token)
		switch status := statusOf(err); {
		case status == http.StatusNotFound && st.removal:
			return nil
		case status != http.StatusForbidden:
			return err
		}
		denial = cmp.Or(denial, err)
	}
	return denial
}

// returnTokens sets the tokens that differ from those that the agent has stored. That needs agent:write.
func (m *Mirror) returnTokens(ctx context.Context) error {
	theirs, err := m.dir.tokens()
	if err != nil {
		m.cfg.Logger.Warn("cannot compare the tokens of the Consul agent with the node's", "error", err)
	}
	ours := m.cfg.Tokens.APITokens()
	writers := slices.Compact([]string{cmp.Or(theirs[acl.TokenRecovery], m.cfg.Tokens.RecoveryToken), m.cfg.Tokens.Token(acl.TokenRecovery), m.cfg.Token()})
	for _, kind := range slices.Sorted(maps.Keys(ours)) {
		if theirs[kind] == ours[kind] {
			continue
		}
		r := put("token/"+string(kind), struct{ Token string }{ours[kind]})
		err := m.send(ctx, &step{request: r, tokens: writers})
		if err != nil && statusOf(err) == 0 {
			return err
		}
		if err != nil { // the text of the response is omitted, because it may quote the request
			m.cfg.Logger.Warn("the Consul agent refuses a token that was set on the node: set it with consul acl set-agent-token", "kind", kind, "status", statusOf(err))
		}
	}
	return nil
}

// warnOfOmissions logs the fields that Consul lacks.
func (m *Mirror) warnOfOmissions(ours localstate.Entries) {
	for id, s := range ours.Services {
		if !s.Configured && len(s.Definition.Ports) > 1 {
			m.cfg.Logger.Warn("the Consul agent gets only the default port of a service", "service", id)
		}
	}
	for id, c := range ours.Checks {
		if !c.Configured && len(c.Definition.PassingStatusCodes)+len(c.Definition.WarningStatusCodes) > 0 {
			m.cfg.Logger.Warn("the Consul agent runs a check without its PassingStatusCodes and WarningStatusCodes", "check", id)
		}
	}
}

// remainingRefusals forgets the refusals whose entries have changed in the agent, and returns the others.
func (m *Mirror) remainingRefusals(s *sources) (sentences []string) {
	for k, r := range m.refused {
		if r.state == stateOf(s, k) {
			sentences = append(sentences, r.sentence)
		} else {
			delete(m.refused, k)
		}
	}
	slices.Sort(sentences)
	return sentences
}
