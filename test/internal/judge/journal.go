// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package judge

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// traceJournal prints each journal line as it is added. Otherwise, a panic would lose the journal.
var traceJournal = os.Getenv("HOLDFAST_FAULT_TRACE") != ""

// Journal records the events of a history in order, and its findings, which are violations of a guarantee.
type Journal struct {
	Began time.Time

	mu       sync.Mutex
	taken    time.Time // when a summary last collected the counts
	lines    []string
	findings []string
	counts   map[string]int
}

// NewJournal returns a journal whose times start now.
func NewJournal() *Journal {
	now := time.Now()
	return &Journal{Began: now, taken: now, counts: map[string]int{}}
}

// Note adds a line.
func (j *Journal) Note(format string, args ...any) {
	line := fmt.Sprintf("%9.3f  %s", time.Since(j.Began).Seconds(), fmt.Sprintf(format, args...))
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lines = append(j.lines, line)
	if traceJournal {
		fmt.Println(line)
	}
}

// FindingPrefix is the prefix of a finding in the journal.
const FindingPrefix = "FINDING"

// Fail records a finding.
func (j *Journal) Fail(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	first, _, _ := strings.Cut(text, "\n")
	j.Note("%s: %s", FindingPrefix, first)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.findings = append(j.findings, text)
}

// Failed reports whether there is a finding.
func (j *Journal) Failed() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.findings) > 0
}

// Count counts an occurrence for the Summary.
func (j *Journal) Count(what string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.counts[what]++
}

// Until polls check until it succeeds, and records a finding if that takes longer than bound. The parameter ask is the
// timeout of each attempt.
func (j *Journal) Until(what string, bound, ask time.Duration, check func(context.Context) error) {
	began := time.Now()
	err := wait.Retry(250*time.Millisecond, bound, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), ask)
		defer cancel()
		return check(ctx)
	})
	if err != nil {
		j.Fail("%s: not after %v: %v", what, bound, err)
		return
	}
	j.Note("%s: after %v", what, time.Since(began))
}

// Found returns the findings since the previous call, followed by the journal lines, or "" if there are no findings. It
// clears both.
func (j *Journal) Found() string {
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

// Take adds the journal's history to the summary and resets the journal's counts.
func (s *Summary) Take(j *Journal) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s.Merge(&Summary{Histories: 1, Time: time.Since(j.taken), Counts: j.counts})
	j.taken, j.counts = time.Now(), map[string]int{}
}

// Merge adds another summary.
func (s *Summary) Merge(o *Summary) {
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
