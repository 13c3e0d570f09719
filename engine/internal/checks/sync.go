// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

const (
	// compareEvery is how often the catalog is compared with all that the node has.
	compareEvery = time.Minute
	// watchEvery is the pause between two calls of Config.Generation.
	watchEvery = time.Second
	// retryAfter is how long it is left alone after an error.
	retryAfter = 2 * time.Second
	// patience is how long the catalog may be away before the log tells: a cluster that starts has none at first.
	patience = 10 * time.Second
	// reapEvery is how often services are looked for that have been critical for too long.
	reapEvery = 30 * time.Second
	// checksAtATime is how many checks share a registration.
	checksAtATime = 100
)

// run keeps the catalog like the node until the agent is closed.
func (a *Agent) run() {
	reap := time.NewTicker(reapEvery)
	defer reap.Stop()
	compare := time.NewTimer(0)
	defer compare.Stop()
	all, said, since := true, "", time.Time{}
	for {
		select {
		case <-a.wake:
		case <-compare.C:
			all = true
		case <-a.replaced:
			all = true
		case <-reap.C:
			a.reap()
			continue
		case <-a.ctx.Done():
			return
		}
		next := compareEvery
		err := a.tell(all)
		if err != nil {
			next = retryAfter
			if since.IsZero() {
				since = time.Now()
			}
			if text := err.Error(); text != said && time.Since(since) >= patience && a.ctx.Err() == nil && a.busy() {
				a.cfg.Logger.Info("the catalog does not have all services of this node yet", "error", err)
				said = text
			}
		} else {
			said, since = "", time.Time{}
		}
		if all || err != nil {
			compare.Reset(next)
		}
		all = err != nil
	}
}

// watch triggers a full comparison whenever the node's catalog entry is replaced.
func (a *Agent) watch() {
	var last uint64
	for {
		if generation, err := a.cfg.Generation(a.ctx); err == nil && generation != last { // run reports an unavailable catalog
			last = generation
			select {
			case a.replaced <- struct{}{}:
			default:
			}
		}
		select {
		case <-time.After(watchEvery):
		case <-a.ctx.Done():
			return
		}
	}
}

// busy tells whether the node has any services or checks.
func (a *Agent) busy() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.mu.services)+len(a.mu.checks) > 0
}

// tell brings what has changed to the catalog, or everything.
func (a *Agent) tell(all bool) error {
	a.mu.Lock()
	dirty, gone := a.mu.dirty, a.mu.gone
	a.mu.dirty, a.mu.gone = map[string]bool{}, nil
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(a.ctx, compareEvery)
	defer cancel()
	if all {
		services, checks, err := a.cfg.Catalog.Known(ctx)
		if err != nil {
			return err
		}
		gone = nil
		a.mu.Lock()
		for _, id := range services {
			if _, ok := a.mu.services[id]; !ok {
				gone = append(gone, api.CatalogDeregistration{Node: a.cfg.Node, ServiceID: id})
			}
		}
		for _, id := range checks {
			if a.mu.checks[id] == nil {
				gone = append(gone, api.CatalogDeregistration{Node: a.cfg.Node, CheckID: id})
			}
		}
		dirty = map[string]bool{"": true}
		for id := range a.mu.services {
			dirty[id] = true
		}
		a.mu.Unlock()
	}
	for _, d := range gone {
		if a.has(&d) { // it came back meanwhile
			continue
		}
		if err := a.cfg.Catalog.Deregister(ctx, d); err != nil {
			return err
		}
	}
	return a.register(ctx, slices.Sorted(maps.Keys(dirty)))
}

func (a *Agent) has(d *api.CatalogDeregistration) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, ok := a.mu.services[d.ServiceID]
	return ok || a.mu.checks[d.CheckID] != nil
}

// registrations are what the catalog is to have of a service, or of the node's own checks.
func (a *Agent) registrations(service string) []api.CatalogRegistration {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := api.CatalogRegistration{Node: a.cfg.Node, SkipNodeUpdate: true}
	s, ok := a.mu.services[service]
	if ok {
		first.Service = &s
	} else if service != "" {
		return nil
	}
	var checks []api.HealthCheck
	for _, c := range a.mu.checks {
		if c.def.ServiceID == service {
			checks = append(checks, a.healthLocked(c))
		}
	}
	if !ok && len(checks) == 0 {
		return nil
	}
	slices.SortFunc(checks, func(x, y api.HealthCheck) int { return strings.Compare(x.CheckID, y.CheckID) })
	all := []api.CatalogRegistration{first}
	for some := range slices.Chunk(checks, checksAtATime) {
		if last := &all[len(all)-1]; last.Checks == nil {
			last.Checks = some
		} else {
			all = append(all, api.CatalogRegistration{Node: a.cfg.Node, SkipNodeUpdate: true, Checks: some})
		}
	}
	return all
}

// reap takes out services with a check that has been critical for as long as it says.
func (a *Agent) reap() {
	now := time.Now()
	due := map[string]bool{}
	a.mu.Lock()
	for _, c := range a.mu.checks {
		after := time.Duration(c.def.DeregisterCriticalServiceAfter)
		if after > 0 && c.def.ServiceID != "" && !c.critical.IsZero() && now.Sub(c.critical) > after {
			due[c.def.ServiceID] = true
		}
	}
	a.mu.Unlock()
	for id := range due {
		err := a.RemoveService(a.ctx, id, nil)
		a.cfg.Logger.Info("a service was critical for too long, and is taken out", "service", id, "error", err)
	}
}
