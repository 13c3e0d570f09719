// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// status is what a user has learned by reading the findings again and again. Disks are identified by their directories.
type status struct {
	cluster Cluster
	disks   []string
	verdict health.Verdict // the latest
	seen    map[string]bool

	faulty  map[string]bool // the disks that have or had a fault
	stalled string          // the disk whose failover is due to the situation, and so says nothing about the fault
	named   map[string]health.Finding
}

func newStatus(c Cluster) *status {
	s := &status{cluster: c, seen: map[string]bool{}, faulty: map[string]bool{}, named: map[string]health.Finding{}}
	for _, server := range c.Servers() {
		s.disks = append(s.disks, server.Dirs[Data], server.Dirs[Side])
	}
	return s
}

func (s *status) forget() {
	clear(s.named)
	clear(s.seen)
}

// read updates the verdict, and notes new findings.
func (s *status) read(note func(format string, args ...any)) {
	s.verdict = health.Judge(s.cluster.Observe(), time.Now())
	for _, f := range s.verdict.Findings {
		if !s.seen[f.Node+f.Summary] && len(s.faulty) > 0 {
			s.seen[f.Node+f.Summary] = true
			note("%s: %s", f.Kind, f.Problem())
		}
		disk := s.blamed(f)
		aboutStall := f.Kind == health.FailedOver || f.Kind == health.DiskHung || f.Kind == health.SideUnhealthy
		if disk == "" || (disk == s.stalled && aboutStall) {
			continue
		}
		if earlier, ok := s.named[disk]; !ok || earlier.Transient {
			s.named[disk] = f
		}
	}
}

// blamed returns the disk that a finding tells the user to check, or the empty string.
func (s *status) blamed(f health.Finding) string {
	if subjects := s.mentioned(f.Summary); len(subjects) > 0 {
		if f.Kind == health.FailoverOff { // "the log of STORE cannot fail over to SIDE"
			return subjects[len(subjects)-1]
		}
		return subjects[0]
	}
	// The detail starts with a chain of errors, whose cause comes last. Advice may follow.
	chain, _, _ := strings.Cut(strings.ReplaceAll(f.Detail, "; ", ". "), ". ")
	if subjects := s.mentioned(chain); len(subjects) > 0 {
		return subjects[len(subjects)-1]
	}
	return ""
}

// mentioned returns the disks in the order of their appearance in text.
func (s *status) mentioned(text string) []string {
	disks := slices.DeleteFunc(slices.Clone(s.disks), func(dir string) bool { return !strings.Contains(text, dir) })
	slices.SortFunc(disks, func(a, b string) int { return cmp.Compare(strings.Index(text, a), strings.Index(text, b)) })
	return disks
}

// healthy returns an error unless nothing needs attention and a server may fail.
func (s *status) healthy() error {
	if s.verdict.Status == health.Healthy && s.verdict.FailureTolerance == 1 {
		return nil
	}
	return fmt.Errorf("the status is %v", s)
}

func (s *status) String() string {
	parts := []string{fmt.Sprintf("%s with failure tolerance %d", s.verdict.Status, s.verdict.FailureTolerance)}
	for _, f := range s.verdict.Findings {
		parts = append(parts, f.Problem())
	}
	return strings.Join(parts, " | ")
}
