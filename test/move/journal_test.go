// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"
)

// A journal collects the disruptions that applications notice, such as a failed write. The test decides for each stage whether
// any is acceptable. What is never acceptable fails the test directly. A journal is safe for concurrent use.
type journal struct {
	t  testing.TB
	mu struct {
		sync.Mutex
		entries []disruption
		// steps has the stages that have ended, and current counts for the next.
		steps   []tally
		current tally
	}
}

// A tally counts the requests of one stage. The writes are those of ordinary writers.
type tally struct {
	stage                             string
	acknowledged, failed, dns, others int
}

func (j *journal) countWrite(err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err == nil {
		j.mu.current.acknowledged++
	} else {
		j.mu.current.failed++
	}
}

// end ends a stage, and returns the summary of take.
func (j *journal) end(stage string) string {
	j.mu.Lock()
	j.mu.current.stage = stage
	for _, e := range j.mu.entries {
		if strings.HasPrefix(e.source, "resolving") {
			j.mu.current.dns++
		} else if !strings.HasPrefix(e.source, "the writer") {
			j.mu.current.others++
		}
	}
	j.mu.steps = append(j.mu.steps, j.mu.current)
	j.mu.current = tally{}
	j.mu.Unlock()
	return j.take()
}

// report logs the failed requests by step.
func (j *journal) report() {
	j.mu.Lock()
	defer j.mu.Unlock()
	table := fmt.Sprintf("\n%-40s %12s %13s %10s %14s", "step", "acknowledged", "failed writes", "wrong DNS", "other failures")
	for _, s := range j.mu.steps {
		table += fmt.Sprintf("\n%-40s %12d %13d %10d %14d", s.stage, s.acknowledged, s.failed, s.dns, s.others)
	}
	j.t.Log(table)
}

type disruption struct {
	at, source string
	err        error
}

func now() string { return time.Now().Format("15:04:05.000") }

func (j *journal) add(source string, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.entries = append(j.mu.entries, disruption{at: now(), source: source, err: err})
}

// take empties the journal, and returns a summary that is empty without any disruption.
func (j *journal) take() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	entries := j.mu.entries
	j.mu.entries = nil
	if len(entries) == 0 {
		return ""
	}
	var lines []string
	counts := map[string]int{}
	for _, e := range entries {
		counts[e.source]++
	}
	for _, e := range entries {
		if n := counts[e.source]; n > 0 {
			lines = append(lines, fmt.Sprintf("%s %s (first of %d): %v", e.at, e.source, n, e.err))
			delete(counts, e.source)
		}
	}
	return "\n" + strings.Join(lines, "\n")
}

// expectNone ends a stage that no application may notice.
func (j *journal) expectNone(stage string) {
	j.t.Helper()
	if summary := j.end(stage); summary != "" {
		j.t.Errorf("%s: %s", stage, summary)
	}
	j.t.Logf("%s %s: done", now(), stage)
}

// tolerate ends a stage in which requests may fail and locks may change their holder.
func (j *journal) tolerate(stage string) {
	j.t.Helper()
	j.t.Logf("%s %s: done. %s", now(), stage, j.end(stage))
}

// expectSome is like tolerate, for a stage that cannot go unnoticed. It shows that the journal works.
func (j *journal) expectSome(stage string) {
	j.t.Helper()
	summary := j.end(stage)
	if summary == "" {
		j.t.Errorf("%s: no application has noticed it", stage)
	}
	j.t.Logf("%s %s: done. %s", now(), stage, summary)
}

// repeat calls step in the background until the test ends, with a pause after each call. Its errors are disruptions.
func (f *fleet) repeat(what string, pause time.Duration, step func(context.Context) error) {
	ctx := f.t.Context()
	var running sync.WaitGroup
	f.t.Cleanup(running.Wait)
	running.Go(func() {
		for {
			err := step(ctx)
			if ctx.Err() != nil {
				return
			}
			if err != nil {
				f.journal.add(what, err)
			}
			select {
			case <-ctx.Done():
			case <-time.After(pause):
			}
		}
	})
}
