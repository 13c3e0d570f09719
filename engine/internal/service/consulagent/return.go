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
// that status for some definitions that it will never accept. An outage never counts.
const failFor = 30 * time.Second

// outages are parts of the agent's responses, in lower case, while it has no working server.
var outages = []string{"no cluster leader", "no known consul servers", "no path to datacenter", "rpc error", "rate limit", "deadline", "timeout", "eof"}

// Return makes the agent's registrations, statuses, maintenance and tokens those of the node, through the agent's API. After an
// error, such as an unreachable agent, it must be repeated.
//
// A write that the agent refuses is not an error, but is logged. Unless it sets a token, Adopt repeats it for retryFor, and keeps
// and reports the entry until the agent's version changes or the node restarts.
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
	tokens := nodeTokens{configured: configured, agent: m.cfg.Tokens.Token(acl.TokenAgent)}
	undone, refused, err := m.execute(ctx, plan(s, tokens))
	if err != nil {
		return err
	}
	if err := m.makeSync(ctx, syncStep(s, tokens)); err != nil {
		return err
	}
	if len(undone) > 0 { // other steps may have changed the entries
		if s, err = m.read(ctx); err != nil {
			return err
		}
	}
	for k, why := range refused {
		if m.undone.refused[k] == nil {
			m.cfg.Logger.Error("the Consul agent refuses to take back an entry", string(k.table), k.id, "error", why)
		}
	}
	m.undone = backlog{steps: undone, refused: refused, due: time.Now().Add(retryInterval), until: time.Now().Add(retryFor)}
	m.undone.watch(s)
	if !m.mayBeFenced() { // Return is repeated until then
		m.warnOfOmissions(s.current)
	}
	return nil
}

// makeSync makes the agent update the catalog with what it has accepted while Consul was fenced.
func (m *Mirror) makeSync(ctx context.Context, st *step) error {
	if m.mayBeFenced() { // it would only block the agent
		return nil
	}
	err := m.send(ctx, st)
	if statusOf(err) == 0 || isOutage(err) {
		return err
	}
	m.cfg.Logger.Warn("Consul's catalog may be outdated until the agent's next synchronization", "error", err)
	return nil
}

// execute returns the steps that have not succeeded, the entries that the agent refuses, and an error if that is too early to say.
func (m *Mirror) execute(ctx context.Context, steps []step) (undone []step, refused map[key]error, failure error) {
	refused = map[key]error{}
	failing := map[key]time.Time{}
	stuck := map[key]bool{}
	for i := range steps {
		st := &steps[i]
		if stuck[st.about] || slices.ContainsFunc(st.needs, func(k key) bool { return stuck[k] }) {
			stuck[st.about] = true
			undone = append(undone, *st)
			continue
		}
		err := m.send(ctx, st)
		if err == nil {
			continue
		}
		if statusOf(err) == 0 {
			return append(undone, steps[i:]...), refused, err
		}
		stuck[st.about] = true
		undone = append(undone, *st)
		since := time.Now()
		if !isOutage(err) {
			since = cmp.Or(m.failing[st.about], since)
			failing[st.about] = since
		}
		if isRefusal(err) || time.Since(since) >= failFor {
			refused[st.about] = err
		} else {
			failure = cmp.Or(failure, fmt.Errorf("the Consul agent fails to take back %v (%w): see its log", st.about, err))
		}
	}
	m.failing = failing
	return undone, refused, failure
}

// isOutage reports whether a response of the agent says nothing about the request.
func isOutage(err error) bool {
	status := statusOf(err)
	if status != http.StatusInternalServerError {
		return status > http.StatusInternalServerError || status == http.StatusTooManyRequests
	}
	text := strings.ToLower(err.Error())
	return slices.ContainsFunc(outages, func(part string) bool { return strings.Contains(text, part) })
}

// isRefusal reports whether a response of the agent is a refusal at once.
func isRefusal(err error) bool {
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
