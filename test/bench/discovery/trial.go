// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// A trial is one workload on one system. Only fail is safe for concurrent use.
type trial struct {
	*testbed
	workload workload

	samples   []sample
	profiling bool // the current run is not recorded
	mu        struct {
		sync.Mutex
		problems
	}
}

// A sample is the value of a figure in one run.
type sample struct {
	figure figure
	value  float64
}

// problems counts what went wrong in all runs of a trial.
type problems struct {
	Errors     int    `json:"errors"`          // includes Wrong
	Wrong      int    `json:"wrong_responses"` // see errWrong
	Elections  int    `json:"elections"`       // raft terms that started
	FirstError string `json:"first_error,omitempty"`
}

// An outcome is the result of a trial.
type outcome struct {
	samples []sample
	problems
}

func (t *trial) outcome() outcome {
	t.mu.Lock()
	defer t.mu.Unlock()
	return outcome{t.samples, t.mu.problems}
}

func (t *trial) record(f figure, value float64) {
	if !t.profiling {
		t.samples = append(t.samples, sample{f, value})
	}
}

// fail counts an error, unless it is nil. The first wrong response replaces the text of an earlier error.
func (t *trial) fail(err error) {
	if err == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	wrong := errors.Is(err, errWrong)
	if t.mu.Errors == 0 || wrong && t.mu.Wrong == 0 {
		t.mu.FirstError = err.Error()
	}
	if t.mu.Errors++; wrong {
		t.mu.Wrong++
	}
}

// countElections calls f, and counts the elections meanwhile.
func (t *trial) countElections(ctx context.Context, f func() error) error {
	before, err := t.term(ctx)
	if err != nil {
		return err
	}
	failed := f()
	after, err := t.term(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.Elections += int(max(after, before) - before)
	return errors.Join(failed, err)
}

// repeat calls run -runs times, or until it fails or would exceed -limit. Then it takes the profiles.
func (t *trial) repeat(ctx context.Context, run func() error) error {
	var last time.Duration
	err := t.countElections(ctx, func() error {
		started := time.Now()
		for i := range t.runs {
			if i > 0 && t.workload.targets == nil && time.Since(started)+last > t.limit {
				t.logf("%s: skipping %d of %d runs because of -limit", t.system.Name(), t.runs-i, t.runs)
				break
			}
			start := time.Now()
			if err := run(); err != nil {
				return err
			}
			last = time.Since(start)
		}
		return nil
	})
	if err != nil || t.profiles == "" || t.system.Name() != holdfastName || t.workload.noProfile {
		return err
	}
	return t.profile(ctx, run, last)
}

// profile saves a CPU profile of every node during additional runs, each of which takes about length.
func (t *trial) profile(ctx context.Context, run func() error, length time.Duration) error {
	t.profiling = true
	defer func() { t.profiling = false }()
	kind := cpuProfile(max(length, 4*t.duration))
	saved := t.saveProfiles(ctx, t.nodes(), kind)
	var err error
	for end := time.Now().Add(kind.length - length/2); err == nil && time.Now().Before(end); {
		err = run()
	}
	return errors.Join(err, saved())
}

type profileKind struct {
	path   string // below /debug/pprof/
	suffix string // of the file
	length time.Duration
}

var heapProfile = profileKind{path: "heap?gc=1", suffix: "heap.pprof"}

func cpuProfile(atLeast time.Duration) profileKind {
	seconds := int(math.Ceil(atLeast.Seconds()))
	return profileKind{fmt.Sprint("profile?seconds=", seconds), "pprof", time.Duration(seconds) * time.Second}
}

// named distinguishes a profile from the others of its workload.
func (k profileKind) named(name string) profileKind {
	k.suffix = name + "." + k.suffix
	return k
}

// saveProfiles starts to take a profile of some nodes, if -profiles applies to them.
func (t *trial) saveProfiles(ctx context.Context, nodes []*node, kind profileKind) (wait func() error) {
	var profiles errgroup.Group
	if t.profiles == "" || t.system.Name() != holdfastName {
		return profiles.Wait
	}
	for _, n := range nodes {
		file := filepath.Join(t.profiles, fmt.Sprintf("%s.%s.%s", strings.ReplaceAll(t.workload.name, "/", "-"), n.name, kind.suffix))
		profiles.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, kind.length+t.timeout)
			defer cancel()
			return t.root(n).send(ctx, http.MethodGet, "/debug/pprof/"+kind.path, nil, func(r response) error {
				return os.WriteFile(file, r.body, 0o600)
			})
		})
	}
	return profiles.Wait
}

// each calls f for the numbers 0 to n-1 from several goroutines. It stops at the first error.
func each(ctx context.Context, n, workers int, f func(ctx context.Context, i int) error) error {
	var next atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	for range min(n, workers) {
		group.Go(func() error {
			for i := int(next.Add(1)) - 1; i < n; i = int(next.Add(1)) - 1 {
				if err := errors.Join(ctx.Err(), f(ctx, i)); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return group.Wait()
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err()
}
