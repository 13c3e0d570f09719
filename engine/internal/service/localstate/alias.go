// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// aliasEvery is how often an alias check reads another node's health from the catalog.
const aliasEvery = 2 * time.Second

// An aliasTarget is a node in the catalog, as one client follows it. The zero value is this node's own state.
type aliasTarget struct {
	node   string // as FoldID returns it
	client budget.Client
}

// An aliasGroup is the alias checks with one target. They share a goroutine, which summarizes the target once for all of
// them: otherwise the work would grow with the square of the number of checks.
type aliasGroup struct {
	checks map[*check]struct{} // guarded by Agent.mu
	stop   context.CancelFunc
}

// followLocked keeps an alias check at the status of its target, until stop is called under Agent.mu.
func (a *Agent) followLocked(c *check) (stop func()) {
	var target aliasTarget
	if c.def.AliasNode != "" && a.cfg.Lookup != nil {
		target = aliasTarget{FoldID(c.def.AliasNode), c.charge.client}
	}
	g := a.mu.aliases[target]
	if g == nil {
		ctx, cancel := context.WithCancel(a.ctx)
		g = &aliasGroup{checks: map[*check]struct{}{}, stop: cancel}
		a.mu.aliases[target] = g
		if target.node == "" {
			a.wg.Go(func() { a.followLocal(ctx, g) })
		} else {
			a.wg.Go(func() { a.followCatalog(ctx, g, c.def.AliasNode, target.client) })
		}
	}
	g.checks[c] = struct{}{}
	return func() {
		if delete(g.checks, c); len(g.checks) == 0 {
			g.stop()
			delete(a.mu.aliases, target)
		}
	}
}

// followLocal updates a group after each change. It pauses so that it holds the mutex for a tenth of the time.
func (a *Agent) followLocal(ctx context.Context, g *aliasGroup) {
	for {
		a.mu.Lock()
		start, changed := time.Now(), a.mu.changed // an alias may follow another one, so its own changes count
		if ctx.Err() == nil {
			target := a.summarizeLocked()
			for c := range g.checks {
				was := c.status
				status, output := target.result(&c.def)
				a.setLocked(c, status, output, byAlias)
				target.count(c.def.ServiceID, c.def.CheckID, was, true, -1)
				target.count(c.def.ServiceID, c.def.CheckID, status, true, 1)
			}
		}
		a.mu.Unlock()
		retry.Sleep(ctx, min(9*time.Since(start), aliasEvery))
		select {
		case <-changed:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// followCatalog keeps the last status while no server responds: a cluster outage does not mean that the target is down.
func (a *Agent) followCatalog(ctx context.Context, g *aliasGroup, node string, client budget.Client) {
	r := runner{client: client, descriptors: 1}
	waiting := func(since time.Time) {
		a.mu.Lock()
		defer a.mu.Unlock()
		for c := range g.checks {
			c.waiting = since
		}
	}
	for wait := time.Duration(0); retry.Sleep(ctx, wait); wait = aliasEvery {
		var listing Listing
		var err error
		a.runInTurn(ctx, &r, waiting, func(ctx context.Context, _ func(int64) error) { listing, err = a.cfg.Lookup(ctx, node) })
		if err != nil || ctx.Err() != nil {
			waiting(time.Time{})
			continue
		}
		target := summarize(&listing)
		a.mu.Lock()
		for c := range g.checks {
			status, output := target.result(&c.def)
			c.waiting = time.Time{}
			a.setLocked(c, status, output, byAlias)
		}
		a.mu.Unlock()
	}
}

// A summary is what alias checks need to know about a node.
type summary struct {
	node     string              // empty if it does not exist
	key      func(string) string // converts the ID of a service to a key of services and counts
	services map[string]bool
	counts   map[serviceStatus]int
	aliases  map[[2]string]string // the status of each counted alias check, by the IDs of its service and itself
}

// A serviceStatus selects the checks of a service, or of the node, with one status.
type serviceStatus struct{ service, status string }

func newSummary(node string, key func(string) string) *summary {
	return &summary{node: node, key: key, services: map[string]bool{}, counts: map[serviceStatus]int{}, aliases: map[[2]string]string{}}
}

func summarize(l *Listing) *summary {
	s := newSummary(l.Node.Node, FoldID)
	for i := range l.Services {
		s.services[FoldID(l.Services[i].ID)] = true
	}
	for i := range l.Checks {
		c := &l.Checks[i]
		s.count(c.ServiceID, c.CheckID, c.Status, c.Type == string(servicedef.Alias), 1)
	}
	return s
}

// summarizeLocked matches IDs exactly, as the permission check of a local alias does.
func (a *Agent) summarizeLocked() *summary {
	s := newSummary(a.cfg.Node, func(id string) string { return id })
	for id := range a.mu.services {
		s.services[id] = true
	}
	for id, c := range a.mu.checks {
		s.count(c.def.ServiceID, id, c.status, c.def.Kind() == servicedef.Alias, 1)
	}
	return s
}

// count adds n checks. It omits the node's alias checks: an alias would stay critical forever if it counted one that in
// turn counts this alias.
func (s *summary) count(service, check, status string, alias bool, n int) {
	if alias && service == "" {
		return
	}
	s.counts[serviceStatus{s.key(service), status}] += n
	if alias {
		s.aliases[[2]string{service, check}] = status
	}
}

// result returns the worst status among the checks of the target and of its node, except for the alias itself. The output
// omits the output of those checks, which readers of the alias may not be permitted to see.
func (s *summary) result(d *servicedef.Check) (status, output string) {
	service := s.key(d.AliasService)
	switch {
	case s.node == "":
		return api.HealthCritical, fmt.Sprintf("Node %q could not be found", d.AliasNode)
	case service != "" && !s.services[service]:
		return api.HealthCritical, fmt.Sprintf("Service %q could not be found on node %q", d.AliasService, s.node)
	}
	for _, status := range slices.Backward(order[1:]) {
		n := s.counts[serviceStatus{"", status}] + s.counts[serviceStatus{service, status}]
		if s.key(d.ServiceID) == service && s.aliases[[2]string{d.ServiceID, d.CheckID}] == status {
			n--
		}
		if n > 0 {
			return status, "An aliased check is " + status + "."
		}
	}
	return api.HealthPassing, "All checks passing."
}
