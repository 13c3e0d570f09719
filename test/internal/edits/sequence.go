// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// A sequence is one run of the test.
type sequence struct {
	*source
	world     World
	config    Config // the last one that a plan accepted
	completed Config // the last one that an apply completed
	history   []string

	dead       string // the node whose machine was killed
	faultyStep bool   // a provisioning step may have disconnected servers
	backlog    backlog
	everPooled map[string]bool // by node
}

// Run creates a cluster in w and edits it. It returns the history, and the first violation of a rule.
func Run(w World, shape Shape, scope Scope, seed uint64, edits int) (history string, err error) {
	s := newSequence(w, shape, scope, seed)
	err = s.run(edits)
	return strings.Join(s.history, "\n"), err
}

func newSequence(w World, shape Shape, scope Scope, seed uint64) *sequence {
	random := rand.New(rand.NewPCG(seed, uint64(slices.Index(Shapes, shape)))) // it must be reproducible
	return &sequence{source: &source{Rand: random, serial: 3, scope: scope, publicKey: w.PublicKey()}, world: w, config: Initial(shape),
		everPooled: map[string]bool{}}
}

func (s *sequence) create() error {
	if s.scope == Everything {
		e := &edit{Config: s.config, source: s.source}
		e.furnish()
		s.config = e.Config
	}
	s.note("create voters %v", s.config.Names())
	s.backlog.exists = true
	return s.converge(demands{acceptance: true, success: true})
}

func (s *sequence) run(edits int) error {
	if s.oneIn(8) {
		s.config.Nodes = map[string]Node{"a": s.config.Nodes["a"]}
	}
	if err := s.create(); err != nil {
		return err
	}
	for i := range edits {
		if err := s.edit(); err != nil {
			return err
		}
		if s.troubled() && (s.oneIn(2) || i == edits-1) {
			if err := s.endFaults(); err != nil {
				return err
			}
		}
		if err := s.interlude(); err != nil {
			return err
		}
	}
	return nil
}

// interlude sometimes does what needs a healthy cluster and an apply of its own.
func (s *sequence) interlude() error {
	switch {
	case s.scope != Everything, s.troubled(), !s.oneIn(3):
		return nil
	case s.oneIn(3):
		return s.moveToPool()
	case s.oneIn(2):
		return s.adopt()
	}
	return s.reimport()
}

func (s *sequence) troubled() bool { return s.dead != "" || s.faultyStep || s.backlog.exists }

func (s *sequence) note(format string, args ...any) {
	s.history = append(s.history, fmt.Sprintf(format, args...))
}

func (s *sequence) detail(label string, lines ...string) {
	for line := range strings.Lines(strings.Join(lines, "\n")) {
		s.note("    %-7s %s", label, strings.TrimRight(line, "\n"))
	}
}

// draw returns the next edit. It may start a fault, if the cluster can tolerate one.
func (s *sequence) draw() *edit {
	tolerates := !s.troubled() && len(s.config.Names(Voter)) >= 3
	e := &edit{Config: s.config.clone(), source: s.source}
	switch {
	case s.backlog.exists && s.oneIn(3) && e.canRevertTo(s.completed):
		e.revertTo(s.completed)
		return e
	case tolerates && s.oneIn(4):
		s.dead = s.pick(s.config.Names())
		s.note("kill the machine of %s", s.dead)
		s.world.Kill(s.dead)
	case tolerates && s.oneIn(10):
		s.faultyStep = true
		e.reach = stopsServers
		e.provision(Disconnect, s.pick([]string{Fail, Pause}))
		return e
	}
	e.dead = s.dead
	e.generate(s.completed)
	return e
}

// edit draws an edit and its interruption, and attempts it.
func (s *sequence) edit() error {
	e := s.draw()
	var stop Interruption
	if s.oneIn(3) {
		stop = Interruption{After: 1 + s.IntN(1<<(1+s.IntN(5))), Kill: s.oneIn(2)}
	}
	return s.attempt(e, stop)
}

// attempt plans and applies one edit. In the scope Rollouts, a refused one is discarded.
func (s *sequence) attempt(e *edit, stop Interruption) error {
	s.note("edit: %s", strings.Join(e.text, "; "))
	next := s.backlog.with(s.config, e)
	d := demands{quorum: !next.asksForOutage(), success: !s.faultyStep && (s.dead == "" || next.reach == needsQuorum)}
	d.acceptance = d.success && !next.small && !e.risky && !s.backlog.exists
	p, err := s.plan(e.Config, d)
	if err == nil && p.Refusal != "" && s.scope == Everything {
		return s.followAdvice(e)
	}
	if err != nil || p.Refusal != "" {
		return err
	}
	from := s.config
	s.config = e.clone()
	s.backlog = next
	if _, ok := s.config.Nodes[s.dead]; !ok && s.config.Shape == Foreign {
		s.dead = "" // the other provider deletes it
	}
	if e.pinsMissingBuild(s.completed) && slices.Contains(e.Unknown, "binary_version") {
		return s.applyHiddenPin(p, from, d)
	}
	if err := s.apply(p, stop, d); err != nil || s.troubled() {
		return err
	}
	return s.checkConverged()
}

// applyHiddenPin applies a plan that could not know whether its version is available. The apply may refuse it, but only before
// anything is destroyed. The next apply then has a version that exists.
func (s *sequence) applyHiddenPin(p Plan, from Config, d demands) error {
	if s.config.reimagesServer(from) {
		return errors.New("rule 1: the plan replaces the machine of a server, although the version may be missing")
	}
	d.success = false
	if err := s.apply(p, Interruption{}, d); err != nil || !s.backlog.exists {
		return err
	}
	s.note("pin the provider's version")
	s.config.Values["binary_version"] = Version(s.config.Build)
	s.backlog.reach = stopsServers
	return nil
}

func (s *sequence) plan(c Config, d demands) (Plan, error) {
	p := s.world.Plan(c)
	s.detail("plan", p.Lines...)
	s.detail("refused", p.Refusal)
	if (d.acceptance && p.Refusal != "") || strings.Contains(p.Refusal, ProviderBug) {
		return p, fmt.Errorf("rule 4: the plan refused a safe change: %s", p.Refusal)
	}
	if err := checkSecrets(p.Texts); err != nil || s.troubled() {
		return p, err
	}
	return p, checkConcerned(s.config, c, p)
}

func (s *sequence) apply(p Plan, stop Interruption, d demands) error {
	before := s.world.Keys()
	o := s.world.Apply(stop)
	s.detail("apply", o.Log...)
	s.detail("failed", o.Error)
	if err := checkSecrets(slices.Concat(o.Texts, o.Log)); err != nil {
		return err
	}
	for name := range s.config.PoolNodes {
		s.everPooled[name] = true
	}
	o.Disruptions = slices.DeleteFunc(o.Disruptions, func(did Disruption) bool { return s.announcedForPool(p, did) })
	if err := judge(d, p, o); err != nil || o.Error != "" || o.Interrupted {
		return err
	}
	if s.backlog.imported {
		before = nil // an adoption rewrites the keys
	}
	s.backlog = backlog{}
	s.completed = s.config.clone()
	if difference := s.world.Differs(s.config); difference != "" {
		return fmt.Errorf("rule 5: the apply succeeded, but %s", difference)
	}
	return checkKeys(s.config, before, s.world.Keys())
}

func (s *sequence) endFaults() error {
	e := &edit{Config: s.config, source: s.source}
	switch {
	case s.faultyStep && s.oneIn(2):
		s.note("correct the step, and apply again")
		e.provision(Reconnect)
	case s.faultyStep:
		delete(s.config.Values, "provision")
		fallthrough
	default:
		s.note("end the faults, and apply again")
		s.world.Heal()
	}
	s.dead = ""
	s.faultyStep = false
	s.backlog.exists = true
	return s.converge(demands{acceptance: true, success: true, quorum: !s.backlog.asksForOutage()})
}

func (s *sequence) converge(d demands) error {
	p, err := s.plan(s.config, d)
	if err != nil {
		return err
	}
	if err := s.apply(p, Interruption{}, d); err != nil {
		return err
	}
	return s.checkConverged()
}

func (s *sequence) checkConverged() error {
	if lost := s.world.LostKeys(); lost != "" {
		return fmt.Errorf("rule 1: keys are lost: %s", lost)
	}
	p := s.world.Plan(s.config)
	if p.Refusal != "" || p.Changes != "" {
		s.detail("next", p.Lines...)
		return fmt.Errorf("rule 3: the next plan is not empty: %s%s", p.Refusal, p.Changes)
	}
	if drift := s.world.Drift(); drift != "" {
		return fmt.Errorf("rule 3: a refresh shows drift: %s", drift)
	}
	return checkSecrets(p.Texts)
}
