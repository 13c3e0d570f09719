// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
)

// Config configures a Mirror.
type Config struct {
	// DataDir is the agent's data_dir.
	DataDir string
	// Agent and Transport reach the agent's HTTP API. They are nil for a stopped agent.
	Agent     *url.URL
	Transport http.RoundTripper
	// Token returns the secret with which the agent is read. It is called after the agent's tokens have been adopted.
	Token func() string
	// MayBeFenced reports whether a switch or a way back is in progress, or Holdfast serves. nil stands for false.
	MayBeFenced func() bool
	Services    *localstate.Agent
	// Tokens must have been started.
	Tokens *acl.Config
	Logger hclog.Logger
}

// A Mirror connects a node to the Consul agent on its machine. Concurrent calls take turns.
type Mirror struct {
	cfg Config
	// turn has depth 1, holds a value during each call, and guards the other fields.
	turn  chan struct{}
	dir   dataDir
	agent client

	doubted map[key]time.Time // since when the sources have disagreed about an entry
	logged  map[string]bool   // the problems of the last round
	failing map[key]time.Time // since when the agent has failed to take an entry back
	undone  backlog           // of the last Return
}

// New returns a Mirror. It does no I/O.
func New(cfg Config) *Mirror {
	return &Mirror{
		cfg:   cfg,
		turn:  make(chan struct{}, 1),
		dir:   dataDir{path: cfg.DataDir},
		agent: client{base: cfg.Agent, transport: cfg.Transport},
	}
}

func (m *Mirror) mayBeFenced() bool { return m.cfg.MayBeFenced != nil && m.cfg.MayBeFenced() }

// inTurn calls do when no other call is in progress.
func (m *Mirror) inTurn(ctx context.Context, do func(context.Context) error) error {
	select {
	case m.turn <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-m.turn }()
	return do(ctx)
}

// read returns the state of the running agent and of the node. The files are read after the API, because the agent writes them
// after it has changed its memory.
func (m *Mirror) read(ctx context.Context) (*sources, error) {
	listed, err := m.agent.list(ctx, m.cfg.Token())
	if err != nil {
		return nil, err
	}
	return m.readRest(ctx, listed)
}

// readStopped is read for an agent that is not running. A check without a stored result keeps the status that it has on the node.
func (m *Mirror) readStopped(ctx context.Context) (*sources, error) {
	s, err := m.readRest(ctx, listing{})
	if err != nil {
		return nil, err
	}
	results, err := m.dir.results(time.Now())
	if err != nil {
		return nil, err
	}
	for id, c := range s.current.Checks {
		results[id] = cmp.Or(results[id], &storedResult{Status: c.Status, Output: c.Output})
	}
	s.listed = listingOf(s, results)
	return s, nil
}

// readRest completes the agent's listing with its files and the node's state.
func (m *Mirror) readRest(ctx context.Context, listed listing) (*sources, error) {
	stored, err := m.dir.registrations(m.cfg.Services.Node())
	if err != nil {
		return nil, err
	}
	current, err := m.cfg.Services.Entries(ctx)
	if err != nil {
		return nil, fmt.Errorf("recent changes of this node's services await verification: %w: check its connection to the servers", err)
	}
	return &sources{
		listed:       listed,
		stored:       stored,
		defined:      m.cfg.Services.Defined(),
		current:      current,
		defaultToken: m.cfg.Tokens.Token(acl.TokenDefault),
	}, nil
}
