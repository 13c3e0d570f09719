// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// simulated is a cluster whose engines take time to restart. When the leader stops, the first running voter takes over.
// The test fails if a restart leaves less than a majority of voters running.
type simulated struct {
	t       *testing.T
	mu      sync.Mutex // serializes the restarts of a batch
	nodes   []plan.Node
	back    time.Duration        // time from a restart until the engine serves
	never   string               // the node that does not come back
	hung    string               // the node whose engine has opened its port and does not respond
	refuses error                // returned by every restart
	silent  error                // returned by every observation
	until   map[string]time.Time // when each restarting node comes back
	// verified is the time at which each node's converted log passes verification.
	verified map[string]time.Time
	done     []string      // restarts, in order
	noRoom   bool          // conversions fail for lack of space
	verify   time.Duration // verification interval; 0 disables it
}

func (s *simulated) Observe(context.Context) ([]plan.Node, error) {
	if s.silent != nil {
		return nil, s.silent
	}
	for i := range s.nodes {
		n := &s.nodes[i]
		if end, ok := s.until[n.Name]; ok && time.Now().After(end) && n.Name != s.never {
			n.Running, n.Restart = true, nil
			delete(s.until, n.Name)
		}
		n.Findings = nil
		if !n.Running {
			f := health.Finding{Kind: health.EngineStopped, Node: n.Name, Summary: "the engine is not running"}
			if time.Now().Before(s.until[n.Name]) {
				f.Kind, f.Summary = health.EngineStarting, "the engine is starting"
			}
			if !n.Voter {
				f.Role = health.NonVoter
			}
			n.Findings = []health.Finding{f}
		}
		if end, ok := s.verified[n.Name]; ok && time.Now().After(end) {
			n.Unverified = false
		}
	}
	if !slices.ContainsFunc(s.nodes, func(n plan.Node) bool { return n.Leads > 0 }) {
		if i := slices.IndexFunc(s.nodes, func(n plan.Node) bool { return n.Voter && n.Running }); i >= 0 {
			s.nodes[i].Leads = 1
		}
	}
	return slices.Clone(s.nodes), nil
}

// Convert implements engines. A log is converted while its engine is down.
func (s *simulated) Convert(ctx context.Context, name string) error {
	i := slices.IndexFunc(s.nodes, func(n plan.Node) bool { return n.Name == name })
	if s.noRoom {
		s.nodes[i].Problems = []string{"there is no room"}
	} else {
		s.nodes[i].Log, s.nodes[i].Convert, s.nodes[i].Unverified = "", "", s.verify > 0
		s.verified[name] = time.Now().Add(s.back + s.verify)
	}
	return s.Restart(ctx, name)
}

// Hung implements engines.
func (s *simulated) Hung(_ context.Context, name string) bool { return name == s.hung }

// Verification implements engines.
func (s *simulated) Verification(string) time.Duration { return s.verify }

func (s *simulated) Restart(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.refuses != nil {
		return s.refuses
	}
	i := slices.IndexFunc(s.nodes, func(n plan.Node) bool { return n.Name == name })
	s.nodes[i].Running, s.nodes[i].Leads = false, 0
	s.until[name] = time.Now().Add(s.back)
	s.done = append(s.done, name)
	voters, run := 0, 0
	for _, n := range s.nodes {
		if n.Voter {
			voters++
			if n.Running {
				run++
			}
		}
	}
	if run <= voters/2 {
		s.t.Errorf("%d of %d voters run while %s restarts", run, voters, name)
	}
	return nil
}

// approved returns a plan that allows the restart of every node.
func (s *simulated) approved() (ops plan.Operations) {
	for _, n := range s.nodes {
		ops = append(ops, plan.Operation{Kind: plan.KindConvert, Node: n.Name})
	}
	return ops
}

// TestUnapprovedRestart checks that the approved restarts are performed, and that the others fail the apply.
func TestUnapprovedRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cluster(t)
		err := step.Run(t.Context(), restarts(s, s.approved()[1:3]), step.Options{})
		if p := problem.Of(err); p.What != plan.StaleSummary || !slices.Equal(s.done, []string{"b", "c"}) {
			t.Errorf("restarted %v: %v", s.done, err)
		}
	})
}

func cluster(t *testing.T) *simulated {
	return &simulated{t: t, back: 2 * time.Second, until: map[string]time.Time{}, verified: map[string]time.Time{}, nodes: []plan.Node{
		{Name: "a", Voter: true, Running: true, Leads: 1, Restart: []string{"x"}},
		{Name: "b", Voter: true, Running: true, Restart: []string{"x"}},
		{Name: "c", Voter: true, Running: true, Restart: []string{"x"}},
		{Name: "d", Running: true, Restart: []string{"x"}},
	}}
}

// TestRestarts checks that non-voters restart first and the leader last.
func TestRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cluster(t)
		var said []string
		if err := step.Run(t.Context(), restarts(s, s.approved()), step.Options{Progress: func(line string) { said = append(said, line) }}); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff([]string{"d", "b", "c", "a"}, s.done); diff != "" {
			t.Error(diff)
		}
		if diff := cmp.Diff("node d: restart engine (x)", said[0]); diff != "" || len(said) != 4 {
			t.Error(diff, said)
		}
	})
}

// TestRestartsStop checks that no restart follows a failed one.
func TestRestartsStop(t *testing.T) {
	broken := errors.New("broken")
	for name, tc := range map[string]struct {
		change func(*simulated)
		done   int // number of successful restarts
		tried  []string
		why    string
		is     error
	}{
		"a node does not come back": {
			change: func(s *simulated) { s.never = "b" },
			done:   1, tried: []string{"d", "b"}, why: "the health check after this step failed: node b: the engine is not running", is: context.DeadlineExceeded,
		},
		"a non-voter does not come back": {
			change: func(s *simulated) { s.never = "d" },
			tried:  []string{"d"}, why: "the health check after this step failed: node d: the engine is not running", is: context.DeadlineExceeded,
		},
		"a voter is down before it begins": {
			change: func(s *simulated) { s.nodes[2].Running = false },
			why:    "its precondition is not met: node c: the engine is not running", is: context.DeadlineExceeded,
		},
		"a restart is refused": {
			change: func(s *simulated) { s.refuses = broken },
			why:    "broken", is: broken,
		},
		"nothing can be observed": {
			change: func(s *simulated) { s.silent = broken },
			is:     broken,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := cluster(t)
				tc.change(s)
				err := step.Run(t.Context(), restarts(s, s.approved()), step.Options{GateTimeout: 5 * time.Second})
				if !errors.Is(err, tc.is) {
					t.Fatal(err)
				}
				if i, ok := errors.AsType[*step.Incomplete](err); ok && (i.Why != tc.why || len(i.Done) != tc.done) || !ok && tc.why != "" {
					t.Errorf("got %v", err)
				}
				if !slices.Equal(s.done, tc.tried) {
					t.Errorf("done %v", s.done)
				}
			})
		})
	}
}

// TestLongRestarts checks that the wait is extended by the expected read time, but only while the engine is reading its
// data.
func TestLongRestarts(t *testing.T) {
	for name, tc := range map[string]struct {
		back, data time.Duration
		never      string
		hung       string
		convert    string
		done       int
		took       time.Duration // in whole minutes
	}{
		"much data":                    {back: 10 * time.Minute, data: 20 * time.Minute, done: 4, took: 40 * time.Minute},
		"much to convert":              {back: 9 * time.Minute, data: 5 * time.Minute, convert: "wal", done: 4, took: 36 * time.Minute},
		"a slow conversion":            {back: 5 * time.Minute, convert: "wal", done: 4, took: 20 * time.Minute},
		"it exits during a conversion": {back: 270 * time.Second, convert: "wal", never: "d", done: 1, took: 6 * time.Minute},
		"it hangs after a conversion":  {back: time.Hour, convert: "wal", hung: "d", done: 1, took: time.Minute},
		"no data":                      {back: 10 * time.Minute, done: 1, took: time.Minute},
		"it reads for ever":            {back: time.Hour, data: 20 * time.Minute, done: 1, took: 21 * time.Minute},
		"it exits soon after starting": {back: time.Second, data: 20 * time.Minute, never: "d", done: 1, took: 2 * time.Minute},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := cluster(t)
			s.back, s.never, s.hung = tc.back, tc.never, tc.hung
			for i := range s.nodes {
				s.nodes[i].ReadTime, s.nodes[i].Convert = tc.data, tc.convert
			}
			began := time.Now()
			var said []string
			err := step.Run(t.Context(), restarts(s, s.approved()), step.Options{GateTimeout: time.Minute, PollInterval: time.Second, Progress: func(line string) { said = append(said, line) }})
			if took := time.Since(began).Truncate(time.Minute); (err == nil) != (tc.done == 4) || len(s.done) != tc.done || took != tc.took {
				t.Errorf("%s: restarted %v in %v: %v", name, s.done, took, err)
			}
			if slices.Contains(said, "node d: the engine is starting") != (tc.took > 2*time.Minute) {
				t.Errorf("%s: unexpected progress: %q", name, said)
			}
		})
	}
}

// TestRestartsResume checks that interrupted restarts resume from the observed state.
func TestRestartsResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := cluster(t)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		err := step.Run(ctx, restarts(s, s.approved()), step.Options{})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		time.Sleep(s.back) // let the interrupted restart finish
		if err := step.Run(t.Context(), restarts(s, s.approved()), step.Options{}); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff([]string{"d", "b", "c", "a"}, s.done); diff != "" {
			t.Error(diff)
		}
	})
}

// TestConversions checks that logs are converted by restarts, one node at a time. If verification is enabled, the next
// conversion waits until the new log is verified.
func TestConversions(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*simulated)
		done   []string
		why    string
		took   time.Duration // at least
	}{
		"all of them":       {done: []string{"b", "c", "a"}},
		"with verification": {change: func(s *simulated) { s.verify = time.Minute }, done: []string{"b", "c", "a"}, took: 3 * time.Minute},
		"no disk space": {change: func(s *simulated) { s.noRoom = true }, done: []string{"b"},
			why: "the health check after this step failed: the log of b is still stored in boltdb: there is no room"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := cluster(t)
				for i := range s.nodes {
					if s.nodes[i].Restart = nil; s.nodes[i].Voter {
						s.nodes[i].Log, s.nodes[i].Convert = "boltdb", "wal"
					}
				}
				if tc.change != nil {
					tc.change(s)
				}
				began := time.Now()
				var said string
				err := step.Run(t.Context(), restarts(s, s.approved()), step.Options{Progress: func(line string) { said = line }})
				if i, ok := errors.AsType[*step.Incomplete](err); ok != (tc.why != "") || ok && i.Why != tc.why {
					t.Errorf("got %v", err)
				}
				if diff := cmp.Diff(tc.done, s.done); diff != "" {
					t.Error(diff)
				}
				if took := time.Since(began); took < tc.took {
					t.Errorf("it took %v", took)
				}
				if last := tc.done[len(tc.done)-1]; said != "node "+last+": convert its log from boltdb to wal (a restart of the engine)" {
					t.Errorf("unexpected progress: %q", said)
				}
			})
		})
	}
}

func TestClientNodesRestartInBatches(t *testing.T) {
	for broken, want := range map[string][]int{"": {1, 1, 1, 1, 1, 2, 4, 8, 11}, "web-c": {1, 1, 1, 1, 1, 2}} {
		synctest.Test(t, func(t *testing.T) {
			s := cluster(t)
			s.never = broken
			for c := 'a'; c <= 'z'; c++ {
				s.nodes = append(s.nodes, plan.Node{Name: "web-" + string(c), Client: true, Running: true, Restart: []string{"x"}})
			}
			next := restarts(s, s.approved())
			var rounds []int
			err := step.Run(t.Context(), func(ctx context.Context) (*step.Step, error) {
				round, err := next(ctx)
				if round != nil {
					rounds = append(rounds, strings.Count(round.Text, "restart engine"))
				}
				return round, err
			}, step.Options{})
			if (err != nil) != (broken != "") || !slices.Equal(rounds, want) {
				t.Errorf("%q stays down: got the rounds %v and %v, want %v", broken, rounds, err, want)
			}
		})
	}
}
