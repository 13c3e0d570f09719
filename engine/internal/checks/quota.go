// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// register writes services and their checks to the catalog. If the data quota or a size limit refuses one, it continues:
// the status of the checks that the catalog already has must stay current.
func (a *Agent) register(ctx context.Context, services []string) error {
	var overQuota error
	for _, id := range services {
		for _, r := range a.registrations(id) {
			switch err := a.cfg.Catalog.Register(ctx, r); {
			case err == nil:
			case errors.Is(err, admission.ErrQuota):
				overQuota = err
				a.setOverQuota(err)
				_ = a.registerParts(ctx, r) // new entries are refused again, and the next round retries any other failure
			case errors.Is(err, kv.ErrInvalid):
				if err := a.registerParts(ctx, r); err != nil {
					a.cfg.Logger.Warn("the catalog refuses a service or check of this node: deregister it, or make it smaller", "service", fmt.Sprintf("%.100s", id), "error", err)
				}
			default:
				return err
			}
		}
	}
	a.setOverQuota(overQuota)
	return overQuota
}

// registerParts registers a service and each check separately. It returns the first error.
func (a *Agent) registerParts(ctx context.Context, r api.CatalogRegistration) (first error) {
	if r.Service != nil {
		first = a.cfg.Catalog.Register(ctx, api.CatalogRegistration{Node: r.Node, SkipNodeUpdate: true, Service: r.Service})
	}
	for i := range r.Checks {
		first = cmp.Or(first, a.cfg.Catalog.Register(ctx, api.CatalogRegistration{Node: r.Node, SkipNodeUpdate: true, Checks: r.Checks[i : i+1]}))
	}
	return first
}

func (a *Agent) setOverQuota(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.overQuota = err
}

// admitLocked refuses a new service or new checks while earlier ones wait for the data quota. They would accumulate in this
// node's memory instead. An empty service stands for the node.
func (a *Agent) admitLocked(service string, defs ...Definition) error {
	if _, exists := a.mu.services[service]; !exists && service != "" {
		return a.mu.overQuota
	}
	for i := range defs {
		if a.mu.checks[defs[i].CheckID] == nil {
			return a.mu.overQuota
		}
	}
	return nil
}
