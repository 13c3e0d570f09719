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
	}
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
	if summary := j.take(); summary != "" {
		j.t.Errorf("%s: %s", stage, summary)
	}
	j.t.Logf("%s %s: done", now(), stage)
}

// tolerate ends a stage in which requests may fail and locks may change their holder.
func (j *journal) tolerate(stage string) {
	j.t.Helper()
	j.t.Logf("%s %s: done. %s", now(), stage, j.take())
}

// expectSome is like tolerate, for a stage that cannot go unnoticed. It shows that the journal works.
func (j *journal) expectSome(stage string) {
	j.t.Helper()
	summary := j.take()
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
