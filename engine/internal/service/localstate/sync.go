// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// compareEvery is the interval between full comparisons of the catalog with the node's local state.
	compareEvery = time.Minute
	// retryAfter is the interval after a failure, and retryRejectedAfter the interval while the catalog rejects an
	// entry.
	retryAfter         = 2 * time.Second
	retryRejectedAfter = 10 * time.Second
	// watchEvery is the pause between two calls of Config.Generation.
	watchEvery = time.Second
	// callTimeout bounds one call of the Catalog.
	callTimeout = 30 * time.Second
	// maxChecksPerWrite is the maximum number of checks in one registration.
	maxChecksPerWrite = 100
)

// run syncs the catalog until the agent is closed.
func (a *Agent) run() {
	reap := time.NewTicker(reapEvery)
	defer reap.Stop()
	compare := time.NewTimer(0)
	defer compare.Stop()
	full, rejections := true, false
	for {
		select {
		case <-a.wake:
		case <-compare.C:
			full = true
		case <-a.replaced:
			full = true
		case <-reap.C:
			a.reap()
			continue
		case <-a.ctx.Done():
			return
		}
		err, hadRejections := a.round(full), rejections
		switch rejections = a.endRound(err); {
		case err != nil:
			compare.Reset(retryAfter)
		case rejections && (full || !hadRejections):
			compare.Reset(retryRejectedAfter)
		case full:
			compare.Reset(compareEvery)
		}
		if full && a.ctx.Err() == nil {
			a.logProblems()
		}
		full = err != nil
	}
}

// watch triggers a full comparison whenever the node's catalog entry is replaced.
func (a *Agent) watch() {
	var last uint64
	for wait := time.Duration(0); retry.Sleep(a.ctx, wait); wait = watchEvery {
		if generation, err := a.cfg.Generation(a.ctx); err == nil && generation != last { // run reports an unavailable catalog
			last = generation
			notify(a.replaced)
		}
	}
}

// endRound records the result of a round, and reports whether rejected entries remain.
func (a *Agent) endRound(err error) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.failure == nil {
		a.mu.failingSince = time.Now()
	}
	a.mu.failure, a.mu.rejections = err, false
	for _, r := range a.mu.pending {
		a.mu.rejections = a.mu.rejections || rejected(r.err)
	}
	broadcast(&a.mu.progress)
	return a.mu.rejections
}

// round writes the pending entries. A full one first compares everything, and also retries rejected entries.
func (a *Agent) round(full bool) (failure error) {
	a.mu.Lock()
	if r := a.mu.pending[nodeKey]; r != nil && r.settled < r.version {
		full = true // writing the node's metadata requires its current catalog entry
	}
	a.mu.Unlock()
	var listing Listing
	if full {
		if listing, failure = a.own(); failure != nil {
			return failure
		}
	}
	if err := a.verify(a.ctx); err != nil {
		return err
	}
	a.mu.Lock()
	if len(a.mu.unverified) > 0 { // a request that was admitted earlier has just made its change
		a.mu.Unlock()
		return errUnverified
	}
	if full {
		a.compareLocked(&listing)
	}
	steps := a.planLocked(full, &listing.Node)
	a.mu.Unlock()
	for _, writes := range steps {
		failed, down := a.sendAll(writes)
		if down != nil {
			return down
		}
		failure = cmp.Or(failure, failed)
	}
	return failure
}

// sendAll executes the writes of one step. Those of different services are concurrent, so that they share the syncs of the
// servers' logs. It returns the first error of an entry, and the error of a catalog that is unavailable.
func (a *Agent) sendAll(writes []write) (failure, down error) {
	var mu sync.Mutex // guards the results
	unavailable := func() bool {
		mu.Lock()
		defer mu.Unlock()
		return down != nil
	}
	concurrently(byService(writes), a.width(), func(writes []*write) {
		for _, w := range writes {
			if unavailable() {
				return
			}
			err := a.send(w)
			if err == nil || rejected(err) {
				continue
			}
			_, ownErr := a.own() // if that succeeds, the fault is this entry's, and the others continue
			mu.Lock()
			failure = cmp.Or(failure, err)
			down = cmp.Or(down, ownErr)
			mu.Unlock()
		}
	})
	return failure, down
}

// byService groups writes, and keeps their order within each group.
func byService(writes []write) (groups [][]*write) {
	position := map[string]int{}
	for i := range writes {
		w := &writes[i]
		if _, known := position[w.service]; !known {
			position[w.service] = len(groups)
			groups = append(groups, nil)
		}
		at := position[w.service]
		groups[at] = append(groups[at], w)
	}
	return groups
}

// own reads the node's entries from the catalog. If the catalog rejects the read, all pending entries get that error.
func (a *Agent) own() (Listing, error) {
	ctx, cancel := context.WithTimeout(a.ctx, callTimeout)
	defer cancel()
	listing, err := a.cfg.Catalog.Own(ctx)
	if rejected(err) {
		a.mu.Lock()
		defer a.mu.Unlock()
		for k, r := range a.mu.pending {
			a.settleLocked(k, r.version, err)
		}
	}
	return listing, err
}

// A write is one call of the Catalog, with the versions of the entries that it settles.
type write struct {
	register   *api.CatalogRegistration // if nil, deregister applies
	deregister api.CatalogDeregistration
	versions   map[key]uint64
	token      string
	author     kv.Author
	service    string // the ID of the service that the entries belong to, if any
}

// A batch identifies the entries that can share a registration.
type batch struct{ service, token string }

// planLocked returns the writes in three steps, so that the catalog never has a service without its checks. It first removes services, then
// writes each service together with its checks (including rejected ones), and finally removes checks. A check is written
// separately only if it has its own token.
func (a *Agent) planLocked(retry bool, node *api.Node) (steps [][]write) {
	var removedServices, registrations, removedChecks []write
	removed, open := map[string]int{}, map[batch]int{} // indexes into removedServices and registrations
	written := map[string]bool{}                       // IDs of the services in registrations
	for _, k := range slices.SortedFunc(maps.Keys(a.mu.pending), key.compare) {
		r := a.mu.pending[k]
		if r.settled == r.version && !retry && !written[r.service] {
			continue
		}
		r.unsent = false
		w := write{versions: map[key]uint64{k: r.version}, deregister: api.CatalogDeregistration{Node: a.cfg.Node}, token: a.tokenLocked(k, r.service).secret}
		w.service, w.author = r.service, r.author
		entry := &api.CatalogRegistration{Node: a.cfg.Node, SkipNodeUpdate: true}
		switch s, c := a.mu.services[k.id], a.mu.checks[k.id]; {
		case k == nodeKey:
			w.register = withMeta(node, a.catalogMetaLocked())
			registrations = append(registrations, w)
		case k.table == serviceTable && s == nil:
			w.deregister.ServiceID, removed[k.id] = k.id, len(removedServices)
			removedServices = append(removedServices, w)
		case k.table == serviceTable:
			entry.Service, w.register, open[batch{k.id, w.token}] = new(s.current()), entry, len(registrations)
			registrations, written[k.id] = append(registrations, w), true
		case c != nil:
			i, ok := open[batch{c.def.ServiceID, w.token}]
			if !ok || len(registrations[i].register.Checks) == maxChecksPerWrite {
				i, w.register = len(registrations), entry
				open[batch{c.def.ServiceID, w.token}], registrations = i, append(registrations, w)
			}
			registrations[i].register.Checks = append(registrations[i].register.Checks, a.healthLocked(c))
			registrations[i].versions[k] = r.version
			c.endDeferral()
		default:
			if i, ok := removed[r.service]; ok && !r.moved { // removing a service also removes its checks
				removedServices[i].versions[k] = r.version
			} else if len(a.mu.checkIDs[FoldID(k.id)]) > 0 { // another check has its entry
				a.settleLocked(k, r.version, nil)
			} else {
				w.deregister.CheckID = k.id
				removedChecks = append(removedChecks, w)
			}
		}
	}
	return [][]write{removedServices, registrations, removedChecks}
}

// send executes a write. If the catalog rejects a write with several entries, send retries each entry separately, so that
// one bad entry does not block status updates of the other checks.
func (a *Agent) send(w *write) error {
	err := a.call(w)
	if w.register == nil || len(w.versions) == 1 || !rejected(err) {
		a.settle(w.versions, err)
		return err
	}
	part := func(k key, r api.CatalogRegistration) error {
		r.Node, r.SkipNodeUpdate = a.cfg.Node, true
		return a.send(&write{register: &r, versions: map[key]uint64{k: w.versions[k]}, token: w.token})
	}
	if s := w.register.Service; s != nil {
		if err := part(serviceKey(s.ID), api.CatalogRegistration{Service: s}); err != nil && !rejected(err) {
			return err
		}
	}
	for i := range w.register.Checks {
		if err := part(checkKey(w.register.Checks[i].CheckID), api.CatalogRegistration{Checks: w.register.Checks[i : i+1]}); err != nil && !rejected(err) {
			return err
		}
	}
	return nil
}

func (a *Agent) call(w *write) error {
	ctx, cancel := context.WithTimeout(a.ctx, callTimeout)
	defer cancel()
	if w.register == nil {
		return a.cfg.Catalog.Deregister(contract.WithRequester(ctx, w.author), w.deregister, w.token)
	}
	err := a.cfg.Catalog.Register(ctx, *w.register, w.token)
	if err == nil || w.register.Service != nil || len(w.register.Checks) == 0 {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if r := a.mu.pending[serviceKey(w.register.Checks[0].ServiceID)]; r != nil && rejected(r.err) {
		return r.err // the catalog may lack the service
	}
	return err
}

func (a *Agent) settle(versions map[key]uint64, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err == nil || rejected(err) {
		a.mu.catalogMoved = time.Now()
	}
	for k, version := range versions {
		a.settleLocked(k, version, err)
	}
}
