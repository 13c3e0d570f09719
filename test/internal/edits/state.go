// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"fmt"
	"maps"
	"slices"
)

// adopt is rule 9 for an apply without a state.
func (s *sequence) adopt() error {
	s.note("lose the state, and apply")
	s.world.LoseState()
	return s.recoverState()
}

// reimport is rule 9 for an import.
func (s *sequence) reimport() error {
	s.note("lose the state, import, and apply")
	c := s.config.clone()
	for c.version() != Version(c.Build) {
		c.Build-- // only the state records a pin, so a newer provider would plan an upgrade
	}
	p := s.world.Import(c)
	changed := slices.Collect(maps.Keys(c.Dependents))
	var claims []string
	if len(c.PoolNodes) > 0 {
		changed = append(changed, PoolAddress)
	}
	slices.Sort(changed)
	for name := range c.PoolNodes {
		claims = append(claims, "node "+name+": spec: this resource claims it for its pool")
	}
	if p.Refusal != "" || !slices.Equal(slices.Sorted(slices.Values(p.Changed)), changed) || !slices.Equal(slices.Sorted(slices.Values(p.Lines)), slices.Sorted(slices.Values(claims))) {
		return fmt.Errorf("rule 9: the plan of the generated configuration must only claim the keys and the nodes of the pool: %s%s", p.Refusal, p.Changes)
	}
	if err := checkSecrets(p.Texts); err != nil {
		return err
	}
	s.backlog.imported = true
	return s.recoverState()
}

// recoverState applies the configuration that the cluster already has.
func (s *sequence) recoverState() error {
	s.backlog.exists = true
	_, err := s.plan(s.config, demands{acceptance: true})
	if err == nil {
		err = s.complete(s.config, needsAll, Plan{}) // no step excuses a disruption
	}
	if err != nil {
		return fmt.Errorf("rule 9: %w", err)
	}
	return nil
}
