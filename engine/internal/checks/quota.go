// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"context"
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/admission"
)

// register writes services and their checks to the catalog. If the data quota refuses one, it continues: the status of
// the checks that the catalog already has must stay current.
func (a *Agent) register(ctx context.Context, services []string) error {
	var overQuota error
	defer func() { a.setOverQuota(overQuota) }()
	for _, id := range services {
		for _, r := range a.registrations(id) {
			err := a.cfg.Catalog.Register(ctx, r)
			if err == nil {
				continue
			}
			if !errors.Is(err, admission.ErrQuota) {
				return err
			}
			overQuota = err
			a.setOverQuota(err)
			for i := range r.Checks {
				// New checks are refused again, and the next round retries any other failure.
				_ = a.cfg.Catalog.Register(ctx, api.CatalogRegistration{Node: r.Node, SkipNodeUpdate: true, Checks: r.Checks[i : i+1]})
			}
		}
	}
	return overQuota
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
