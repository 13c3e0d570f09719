// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// Entries are services and checks by their IDs. The definitions share their slices and maps with the agent, and must not be
// modified.
type Entries struct {
	Services map[string]ServiceEntry
	Checks   map[string]CheckEntry
}

// NewEntries returns empty Entries.
func NewEntries() Entries {
	return Entries{Services: map[string]ServiceEntry{}, Checks: map[string]CheckEntry{}}
}

// A ServiceEntry is a service with its current tags.
type ServiceEntry struct {
	Definition api.NodeService
	Configured bool   // it comes from Config.Definitions
	Token      string // empty if it uses one of the node's
}

// A CheckEntry is a check with its last result.
type CheckEntry struct {
	Definition     servicedef.Check // without a token
	Configured     bool
	Token          string // empty if it uses that of its service
	Status, Output string
}

// Node returns the node's name.
func (a *Agent) Node() string { return a.cfg.Node }

// Entries returns the node's services and checks. It fails while some of their changes cannot be verified (unverified.go),
// because those must not leave the node.
func (a *Agent) Entries(ctx context.Context) (Entries, error) {
	if err := a.verify(ctx); err != nil {
		return Entries{}, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.unverified) > 0 {
		return Entries{}, errUnverified
	}
	all := NewEntries()
	for id, s := range a.mu.services {
		all.Services[id] = ServiceEntry{Definition: s.current(), Configured: s.configured, Token: s.token}
	}
	for id, c := range a.mu.checks {
		all.Checks[id] = CheckEntry{Definition: c.def, Configured: c.configured, Token: c.token, Status: c.status, Output: c.output}
	}
	return all, nil
}

// Defined returns the services and checks of the configuration files, without results.
func (a *Agent) Defined() Entries {
	a.mu.Lock()
	set := a.mu.defined
	a.mu.Unlock()
	all := NewEntries()
	addChecks := func(checks []servicedef.Check) {
		for _, d := range checks {
			entry := CheckEntry{Definition: d, Configured: true, Token: d.Token}
			entry.Definition.Token = ""
			all.Checks[d.CheckID] = entry
		}
	}
	for _, s := range set.Services {
		all.Services[s.ID] = ServiceEntry{Definition: s.NodeService, Configured: true, Token: s.Token}
		addChecks(s.Checks)
	}
	addChecks(set.Checks)
	return all
}

// Forbids returns a *Refusal if the node's configuration or the cluster's settings do not let it run a check.
func (a *Agent) Forbids(ctx context.Context, c *CheckEntry) error {
	if err := a.forbids(&c.Definition, c.Configured); err != nil || c.Configured {
		return err
	}
	return a.forbidsTargets(ctx, c.Definition)
}
