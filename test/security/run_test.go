// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package security

import (
	"errors"
	"fmt"
	"regexp"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	// patience limits the wait for something that should succeed. Consul promotes servers only every 10 seconds.
	patience     = 90 * time.Second
	pollInterval = 500 * time.Millisecond
	// backoffs is how long a flawed node runs before its last attempts. Delays that double from one second allow five retries in it.
	backoffs = 40 * time.Second
)

// run returns what the program does in the cell. Client nodes come first, so that none reaches the cluster through a
// flawed server. No server stops before the end, because it may be a voter.
func (s *site) run() Record {
	defer s.close()
	if !s.bootstrap() {
		return s.record
	}
	if s.reportsFindings {
		s.readFindings()
	}
	s.observe(AttemptsOf(s.cell.Callers(Server)...))
	started := s.approach(ClientNode)
	s.observe(AttemptsOf(s.cell.Callers(ClientNode)...))
	s.lookAgain(ClientNode, started)
	for _, a := range s.agents[1:] {
		a.Kill()
	}
	started = s.approach(Server)
	s.lookAgain(Server, started)
	return s.record
}

// bootstrap starts the first server, and reports whether it serves. It then has the planted value and the members' token.
func (s *site) bootstrap() bool {
	first := s.start(firstStart.Party)
	err := s.retry(func() error {
		if err := first.Exited(); err != nil {
			return wait.Permanent(err)
		}
		return s.manage("PUT "+plantedKey, plantedValue, nil)
	})
	s.record.Outcomes[firstStart] = outcomeOf(err)
	if err != nil {
		return false
	}
	if !s.cell.Has(ACLOff) {
		const policy = `{"Name": "member", "Rules": "node_prefix \"\" { policy = \"write\" }\nkey_prefix \"\" { policy = \"write\" }"}`
		s.check(s.manage("PUT /v1/acl/policy", policy, nil))
		s.check(s.manage("PUT /v1/acl/token", `{"SecretID": "`+memberToken+`", "Policies": [{"Name": "member"}]}`, nil))
	}
	return true
}

// readFindings records the findings once they cover the cell's weaknesses, because some follow the first election.
func (s *site) readFindings() {
	var err error
	wait.Until(pollInterval, patience, func() bool {
		var status struct {
			Health struct{ Findings []health.Finding }
		}
		err = s.manage("GET /_status/cluster", "", &status)
		s.record.Findings = nil
		for _, f := range status.Health.Findings {
			s.record.Findings = append(s.record.Findings, fmt.Sprintf("%s: %s", f.Kind, f.Problem()))
		}
		return err == nil && len(s.cell.Unreported(s.record.Findings)) == 0
	})
	s.check(err)
}

// underWay matches the log of a node that runs, or that has asked for a certificate in vain.
var underWay = regexp.MustCompile(`Consul agent running!|AutoEncrypt.* failed|waiting for a certificate`)

// approach lets the flawed nodes of a role try to join, and only then starts the properly configured ones. When these
// controls have achieved everything, the others have had more time than they needed. It returns when the flawed nodes were under way.
func (s *site) approach(role Role) (started time.Time) {
	flawed := s.cell.FlawedNodes(role)
	for _, p := range flawed {
		s.start(p)
	}
	for _, p := range flawed {
		a := s.agentOf(p)
		s.check(s.retry(func() error {
			if a.Exited() == nil && !underWay.MatchString(a.Output()) {
				return fmt.Errorf("%s has neither started nor exited:\n%s", p, a.Tail())
			}
			return nil
		}))
	}
	started = time.Now()
	controls := s.cell.Controls(role)
	for _, p := range controls {
		s.start(p)
	}
	s.observe(AttemptsOf(controls...))
	s.observe(AttemptsOf(flawed...))
	return started
}

// lookAgain repeats what the flawed nodes of a role have failed at, and checks that they still run.
func (s *site) lookAgain(role Role, started time.Time) {
	flawed := s.cell.FlawedNodes(role)
	if !s.looksAgain || len(flawed) == 0 {
		return
	}
	time.Sleep(time.Until(started.Add(backoffs))) // no event shows that a node will never be admitted
	var again []Attempt
	for _, a := range AttemptsOf(flawed...) {
		if a.Action == Start || !s.record.Outcomes[a].Allowed {
			delete(s.record.Outcomes, a)
			again = append(again, a)
		}
	}
	s.observe(again)
}

// observe makes the attempts concurrently, and records their outcomes.
func (s *site) observe(attempts []Attempt) {
	errs := make([]error, len(attempts))
	var running sync.WaitGroup
	for i, a := range attempts {
		running.Go(func() { errs[i] = s.persist(a) })
	}
	running.Wait()
	for i, a := range attempts {
		if errors.Is(errs[i], errUnclear) {
			s.t.Logf("%s: %s: %v", s.name, a, errs[i])
			continue
		}
		s.record.Outcomes[a] = outcomeOf(errs[i])
	}
}

// errorLine matches the reason why a node has exited.
var errorLine = regexp.MustCompile(`(?m)^(Error:|==> [a-zE]).*`)

// persist repeats an attempt while its result is unclear, or while it fails although it should succeed.
func (s *site) persist(a Attempt) error {
	mayBeLate := a.isControl() || s.expected(a)
	return s.retry(func() error {
		err := s.try(a)
		if err == nil {
			return nil
		}
		if node := s.agentOf(a.Party); node.Exited() != nil {
			return wait.Permanent(fmt.Errorf("%s has exited: %s", node.Name, errorLine.FindString(node.Output())))
		}
		if mayBeLate || errors.Is(err, errUnclear) {
			return err
		}
		return wait.Permanent(err)
	})
}

func (s *site) retry(try func() error) error { return wait.Retry(pollInterval, patience, try) }

func outcomeOf(err error) Outcome {
	if err != nil {
		return Outcome{Evidence: err.Error()}
	}
	return Outcome{Allowed: true}
}
