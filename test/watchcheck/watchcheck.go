// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package watchcheck tests the blocking queries of a running cluster through its HTTP API. It applies random changes while it
// watches every blocking route at every node, with a management token and with a restricted one, and checks three rules:
//
//   - A changed response has a higher index, and ends the wait.
//   - An unchanged response does not end the wait.
//   - All nodes give the same response.
//
// The cluster needs ACLs and gossip, and must have no other writers. The objects that the test creates remain.
package watchcheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Node is the API of a server or client node.
type Node struct {
	Name   string
	URL    string // without a path
	Client *http.Client
}

// Config configures Run.
type Config struct {
	// Nodes are watched. The first one receives the writes.
	Nodes []Node
	// Token is the secret of a management token.
	Token string
	// Seed selects the changes and the names of the objects. Two runs in one cluster need different seeds.
	Seed uint64
	// Steps is the number of changes. With 0, each kind of change is applied once.
	Steps int
	// Wait is the wait time of the queries, and thus the duration of a step.
	Wait time.Duration
	// Restores permits restoring a snapshot that is saved at the start.
	Restores bool
	// Deletions is the number of unrelated keys that the first step of that kind creates and deletes.
	Deletions int
}

// A Report counts the blocking queries that were checked, by path with its placeholders.
type Report struct {
	Changed, Unchanged map[string]int
}

// constantPath matches the paths that no change is meant to affect.
var constantPath = regexp.MustCompile(`absent|missing|quiet`)

// Unaffected returns the other paths whose response has never changed.
func (r Report) Unaffected() (paths []string) {
	for path := range r.Unchanged {
		if r.Changed[path] == 0 && !constantPath.MatchString(path) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// maxViolations limits the length of an error.
const maxViolations = 10

type checker struct {
	Config
	rand     *rand.Rand
	names    map[string]string // by placeholder
	snapshot string
	watchers []*watcher
	report   Report
}

// Run stops at the first step that violates a rule, and returns the violations as an error.
func Run(ctx context.Context, cfg Config) (Report, error) {
	c := &checker{Config: cfg, rand: rand.New(rand.NewPCG(cfg.Seed, 0)), report: Report{map[string]int{}, map[string]int{}}}
	if err := c.setUp(ctx); err != nil {
		return c.report, fmt.Errorf("creating the objects to watch: %w", err)
	}
	if err := c.checkCoverage(ctx); err != nil {
		return c.report, err
	}
	if err := c.startWatchers(ctx); err != nil {
		return c.report, err
	}
	if c.Steps == 0 {
		c.Steps = len(changes)
	}
	var order []int
	for step := range c.Steps {
		if step%len(changes) == 0 {
			order = c.rand.Perm(len(changes))
		}
		next := changes[order[step%len(changes)]]
		if err := c.step(ctx, next); err != nil {
			return c.report, fmt.Errorf("seed %d, step %d (%s):\n%w", cfg.Seed, step, next.name, err)
		}
	}
	return c.report, nil
}

// step applies a change. Some watchers wait for it, and the others come back with their index after it.
func (c *checker) step(ctx context.Context, next change) error {
	var running sync.WaitGroup
	applied := make(chan struct{})
	for _, w := range c.watchers {
		// A client node does not remember a first response that a server has compressed.
		w.late = c.rand.IntN(3) == 0 && w.received.valid()
		running.Go(func() {
			if w.late {
				<-applied
			}
			w.watch(ctx, c.Wait)
		})
	}
	start := time.Now()
	time.Sleep(c.Wait / 4) // the API does not show that a query has started to wait
	err := next.apply(c, ctx)
	prompt := time.Since(start) < c.Wait/2
	close(applied)
	running.Wait()
	if err != nil {
		return err
	}
	if !prompt {
		time.Sleep(c.Wait) // for stale reads to catch up
	}
	return c.judge(ctx, next, prompt)
}

// judge compares what each watcher has received with the current response. prompt means that the change left time to wake them.
func (c *checker) judge(ctx context.Context, applied change, prompt bool) error {
	var violations []error
	first := map[[2]string]response{} // by token and path
	for _, w := range c.watchers {
		now := w.read(ctx, "")
		problem := w.violation(applied, now, prompt)
		key := [2]string{w.token, w.path}
		other, seen := first[key]
		switch {
		case problem != "":
		case applied.quiet && strings.HasPrefix(w.path, "/v1/kv/") && now.index != w.last.index:
			problem = "an unrelated change has moved the index"
		case !seen:
			first[key] = now
		case !now.same(other) && w.route != eventRoute:
			problem = fmt.Sprint("another node responds with ", other)
		}
		if problem != "" && len(violations) < maxViolations {
			violations = append(violations, fmt.Errorf("%v: %s\n\thad %v\n\tgot %v\n\tnow %v", w, problem, w.held, w.received, now))
		}
		if now.same(w.held) {
			c.report.Unchanged[w.route+w.rest]++
		} else {
			c.report.Changed[w.route+w.rest]++
		}
		w.advance(now)
	}
	return errors.Join(violations...)
}

func (c *checker) pick(choices ...string) string { return choices[c.rand.IntN(len(choices))] }
