// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"context"
	"net/http"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A Reader decides what the caller of a request may read.
type Reader interface {
	// StatusToken is empty unless the token is valid, so that a stranger cannot cause requests to other servers.
	StatusToken(ctx context.Context) string
	ReadableProblems(ctx context.Context, problems []api.Problem) []api.Problem
}

// For returns a status whose problems name what a caller may read. A survey is shared, and has no token, so the servers that
// have withheld a name are asked again. Names that do not arrive in time stay withheld.
func (s *Surveyor) For(ctx context.Context, c *Cluster, reader Reader) *Cluster {
	if !slices.ContainsFunc(c.observed, withholds) {
		return c
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout/2)
	defer cancel()
	all := slices.Clone(c.observed)
	if token := reader.StatusToken(ctx); token != "" {
		s.askWithToken(ctx, all, c.Observer, token)
	}
	self := s.cfg.Self()
	for i := range all {
		if all[i].Name == c.Observer {
			all[i].setProblems(reader.ReadableProblems(ctx, self.Problems))
		}
	}
	named := summarize(&self, all, c.At)
	if c.brief {
		return named.withoutReports()
	}
	return named
}

func withholds(o observation) bool {
	return o.report != nil && slices.ContainsFunc(o.report.Problems, func(p api.Problem) bool { return p.Subjects != nil && p.Subjects.Withheld > 0 })
}

// askWithToken replaces the problems of other servers that withhold a name. Calls take turns, like those of Usage.
func (s *Surveyor) askWithToken(ctx context.Context, all []observation, self, token string) {
	select {
	case s.usageTurn <- struct{}{}:
		defer func() { <-s.usageTurn }()
	case <-ctx.Done():
		return
	}
	var wg sync.WaitGroup
	for i, o := range all {
		if o.Name == self || !withholds(o) {
			continue
		}
		wg.Go(func() {
			if report, err := s.report(ctx, o.Name, http.Header{"X-Consul-Token": {token}}); err == nil {
				all[i].setProblems(report.Problems)
			}
		})
	}
	wg.Wait()
}

// setProblems keeps the rest of the report, so that the indexes of all servers stay those of one moment.
func (o *observation) setProblems(problems []api.Problem) {
	o.report = new(*o.report)
	o.report.Problems = problems
}
