// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// journal records the events of a history in order, and its findings, which are violations of a guarantee.
type journal struct {
	began time.Time

	mu       sync.Mutex
	taken    time.Time // when a summary last collected the counts
	lines    []string
	findings []string
	counts   map[string]int
}

func newJournal() *journal {
	now := time.Now()
	return &journal{began: now, taken: now, counts: map[string]int{}}
}

// note adds a line.
func (j *journal) note(format string, args ...any) {
	line := fmt.Sprintf("%9.3f  %s", time.Since(j.began).Seconds(), fmt.Sprintf(format, args...))
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, line)
	if traceJournal {
		fmt.Println(line)
	}
}

// findingPrefix is the prefix of a finding in the journal.
const findingPrefix = "FINDING"

// fail records a finding.
func (j *journal) fail(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	first, _, _ := strings.Cut(text, "\n")
	j.note("%s: %s", findingPrefix, first)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.findings = append(j.findings, text)
}

func (j *journal) count(what string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.counts[what]++
}

// until polls check until it succeeds, and records a finding if that takes longer than bound. The parameter ask is the
// timeout of each attempt.
func (j *journal) until(what string, bound, ask time.Duration, check func(context.Context) error) {
	began := time.Now()
	err := wait.Retry(250*time.Millisecond, bound, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), ask)
		defer cancel()
		return check(ctx)
	})
	if err != nil {
		j.fail("%s: not after %v: %v", what, bound, err)
		return
	}
	j.note("%s: after %v", what, time.Since(began))
}

// found returns the findings since the previous call, followed by the journal lines, or "" if there are no findings. It
// clears both.
func (j *journal) found() string {
	j.mu.Lock()
	defer j.mu.Unlock()
	lines, findings := j.lines, j.findings
	j.lines, j.findings = nil, nil
	if len(findings) == 0 {
		return ""
	}
	return strings.Join(findings, "\n") + "\n\n" + strings.Join(lines, "\n")
}

// Summary describes the coverage of a set of histories.
type Summary struct {
	Histories int
	Time      time.Duration
	Counts    map[string]int
}

// take adds the journal's history to the summary and resets the journal's counts.
func (s *Summary) take(j *journal) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s.merge(&Summary{Histories: 1, Time: time.Since(j.taken), Counts: j.counts})
	j.taken, j.counts = time.Now(), map[string]int{}
}

func (s *Summary) merge(o *Summary) {
	s.Histories += o.Histories
	s.Time += o.Time
	if s.Counts == nil {
		s.Counts = map[string]int{}
	}
	for k, n := range o.Counts {
		s.Counts[k] += n
	}
}

// String formats the summary for humans.
func (s *Summary) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d histories of %v in all", s.Histories, s.Time.Round(time.Second))
	for _, k := range slices.Sorted(maps.Keys(s.Counts)) {
		fmt.Fprintf(&b, "\n%8d  %s", s.Counts[k], k)
	}
	return b.String()
}
