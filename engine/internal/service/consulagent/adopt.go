// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// maxReads is how often a round reads the agent while new disagreements between its API and its files appear.
	maxReads    = 3
	rereadAfter = 100 * time.Millisecond
	// doubtFor is how long the node keeps an entry that the agent has a definition of, but does not list. During a reload, the
	// agent lists only what it has loaded so far.
	doubtFor = 10 * time.Second
	// maxSentence leaves space for the number of other problems within the limit of a value of node metadata.
	maxSentence = 440
)

// Adopt makes the node's services, checks, statuses, maintenance and tokens those of the agent. The node must be passive. The
// error is a sentence for the operator; if read is true, everything else has been adopted. Adopt waits for the node's disk, but
// not for the catalog.
//
// While Consul may be fenced, Adopt reads the files of an agent that is stopped, or that hides its services because the fence
// keeps it from resolving the token. It also leaves the expiry of TTL checks to the node.
func (m *Mirror) Adopt(ctx context.Context) (read bool, err error) {
	err = m.inTurn(ctx, func(ctx context.Context) error {
		if !m.cfg.Services.Passive() {
			return localstate.ErrActive
		}
		tokensErr := m.adoptTokens()
		r, err := m.adoptEntries(ctx)
		if err != nil {
			return cmp.Or(tokensErr, err)
		}
		read = true
		return m.problemsOf(ctx, r, tokensErr)
	})
	return read, err
}

// A reading is the agent's state in one round.
type reading struct {
	sources     *sources
	translation *translation
	fresh       map[key]bool // the entries that are in doubt only since the last read
	stopped     error        // why only the agent's files were read, or nil
}

func (m *Mirror) adoptEntries(ctx context.Context) (reading, error) {
	m.retryUndone(ctx)
	r, err := m.readSettled(ctx)
	if err != nil {
		return r, err
	}
	s, t := r.sources, r.translation
	if r.stopped == nil {
		m.undone.forgetChanged(s)
	}
	t.keep(s, func(k key) bool {
		since, doubted := m.doubted[k]
		return doubted && time.Since(since) < doubtFor
	})
	m.undone.keep(s, t)
	if m.mayBeFenced() {
		t.ignoreExpiry(s)
	}
	if err := m.cfg.Services.Mirror(ctx, t.entries); err != nil {
		return r, fmt.Errorf("adopting the services of the Consul agent: %w", err)
	}
	return r, nil
}

// problemsOf logs and summarizes what a round has left out.
func (m *Mirror) problemsOf(ctx context.Context, r reading, tokensErr error) error {
	s, t := r.sources, r.translation
	var sentences []string
	for _, err := range []error{r.stopped, tokensErr} {
		if err != nil {
			sentences = append(sentences, err.Error())
		}
	}
	ours, theirs := m.cfg.Services.Node(), m.agent.nodeName(ctx, s.listed, m.cfg.Token())
	if theirs != "" && !localstate.SameID(ours, theirs) {
		sentences = append(sentences, fmt.Sprintf("the Consul agent is named %.80q, but this node %.80q: set node_name to the agent's name", theirs, ours))
	}
	m.reportForbidden(ctx, t)
	for _, p := range t.problems {
		if !r.fresh[p.about] {
			sentences = append(sentences, p.text)
		}
	}
	sentences = append(sentences, m.undone.sentences()...)
	m.logNew(sentences)
	return summarize(sentences)
}

// adoptTokens keeps the node's tokens if the agent has stored none, because the agent may then have the same ones in memory.
func (m *Mirror) adoptTokens() error {
	tokens, err := m.dir.tokens()
	if tokens == nil {
		return err
	}
	if err := m.cfg.Tokens.ReplaceAPITokens(tokens); err != nil {
		return fmt.Errorf("adopting the tokens of the Consul agent: %w: check the node's disk", err)
	}
	return nil
}

// readSettled reads until the sources disagree about nothing new.
func (m *Mirror) readSettled(ctx context.Context) (reading, error) {
	for reads := 1; ; reads++ {
		var stopped error
		s, err := m.read(ctx)
		if (errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, errFiltered)) && m.mayBeFenced() {
			stopped = err
			s, err = m.readStopped(ctx)
		}
		if err != nil {
			return reading{}, err
		}
		t := translate(s)
		fresh := m.noteDoubts(t)
		if len(fresh) == 0 || reads == maxReads || !retry.Sleep(ctx, rereadAfter) {
			return reading{s, t, fresh, stopped}, nil
		}
	}
}

func (m *Mirror) noteDoubts(t *translation) (fresh map[key]bool) {
	fresh = map[key]bool{}
	doubted := map[key]time.Time{}
	for _, keys := range []map[key]bool{t.undefined, t.unlisted} {
		for k := range keys {
			since, known := m.doubted[k]
			if !known {
				since, fresh[k] = time.Now(), true
			}
			doubted[k] = since
		}
	}
	m.doubted = doubted
	return fresh
}

// reportForbidden adds the checks that will fail when the node runs them.
func (m *Mirror) reportForbidden(ctx context.Context, t *translation) {
	forbidden := map[string]error{}
	for id, c := range t.entries.Checks {
		if err := m.cfg.Services.Forbids(ctx, &c); err != nil {
			forbidden[id] = err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(forbidden)) {
		t.report(checkKey(id), "may not run on this node: %v", forbidden[id])
	}
}

// logNew logs the problems that the previous round did not have.
func (m *Mirror) logNew(sentences []string) {
	logged := map[string]bool{}
	for _, text := range sentences {
		if !m.logged[text] {
			m.cfg.Logger.Warn("cannot adopt everything from the Consul agent", "error", text)
		}
		logged[text] = true
	}
	m.logged = logged
}

// summarize returns the first problem, and the number of the others.
func summarize(sentences []string) error {
	if len(sentences) == 0 {
		return nil
	}
	first := sentences[0]
	if len(first) > maxSentence {
		first = strings.ToValidUTF8(first[:maxSentence], "")
	}
	if len(sentences) == 1 {
		return errors.New(first)
	}
	return fmt.Errorf("%s (the node's log has %d more)", first, len(sentences)-1)
}

// Import adds what a stopped agent has stored to the node, and replaces nothing that the node has. It logs the entries that the
// node cannot take or run, and fails only if it is worth repeating.
func (m *Mirror) Import(ctx context.Context) error { return m.inTurn(ctx, m.importFiles) }

func (m *Mirror) importFiles(ctx context.Context) error {
	if err := m.importTokens(); err != nil {
		return err
	}
	s, err := m.readRest(ctx, listing{})
	if err != nil {
		return err
	}
	results, err := m.dir.results(time.Now())
	if err != nil {
		return err
	}
	s.listed = listingOf(s, results)
	t := translate(s)
	m.reportForbidden(ctx, t)
	for _, p := range t.problems {
		m.cfg.Logger.Warn("cannot import everything from the Consul agent", "error", p.text)
	}
	if err := m.cfg.Services.Import(ctx, t.entries); err != nil {
		return fmt.Errorf("importing the services of the Consul agent: %w", err)
	}
	m.cfg.Logger.Info("imported the state of the Consul agent", "services", len(s.stored.services), "checks", len(s.stored.checks))
	return nil
}

func (m *Mirror) importTokens() error {
	tokens, err := m.dir.tokens()
	if tokens == nil {
		return err
	}
	maps.Copy(tokens, m.cfg.Tokens.APITokens())
	if err := m.cfg.Tokens.ReplaceAPITokens(tokens); err != nil {
		return fmt.Errorf("importing the tokens of the Consul agent: %w", err)
	}
	return nil
}
