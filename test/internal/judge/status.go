// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package judge

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// status is what a user learns from `holdfast status` at one moment. Disks are identified by their directories.
type status struct {
	servers []Server
	disks   []string
	verdict health.Verdict
}

func readStatus(c Cluster) *status {
	s := &status{servers: c.Servers(), verdict: health.Judge(c.Observe(), time.Now())}
	for _, server := range s.servers {
		s.disks = append(s.disks, server.Dirs[baddisk.Data], server.Dirs[baddisk.Side])
	}
	return s
}

func (s *status) isSide(disk string) bool {
	return slices.ContainsFunc(s.servers, func(server Server) bool { return server.Dirs[baddisk.Side] == disk })
}

// tolerance is how many servers of a healthy cluster may fail.
func (s *status) tolerance() int { return (len(s.servers) - 1) / 2 }

// healthy returns an error unless nothing needs attention and a minority may fail.
func (s *status) healthy() error {
	if s.verdict.Status == health.Healthy && s.verdict.FailureTolerance == s.tolerance() {
		return nil
	}
	return fmt.Errorf("the status is %v", s)
}

// blamed returns the disk that a finding tells the user to check, or the empty string.
func (s *status) blamed(f health.Finding) string {
	if f.Kind == health.DiskFilling { // a small disk fills without a fault, and a full one needs a stronger finding
		return ""
	}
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

func (s *status) String() string {
	parts := []string{fmt.Sprintf("%s with failure tolerance %d", s.verdict.Status, s.verdict.FailureTolerance)}
	for _, f := range s.verdict.Findings {
		parts = append(parts, f.Problem())
	}
	return strings.Join(parts, " | ")
}
