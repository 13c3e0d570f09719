// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// agentServices registers services with agents, which must keep the catalog up to date across restarts and restores.
type agentServices struct {
	e        *epoch
	name     string
	services []agentService
}

type agentService struct {
	id, node   string
	wipes      int // how often the node had been wiped before the registration
	register   outcome
	deregister outcome // rejected if it was never sent
}

func newAgentServices(e *epoch) *agentServices { return &agentServices{e: e, name: e.name + "-agent"} }

func (w *agentServices) run() {
	e := w.e
	for e.awaitNode() && e.think(30) {
		to := e.anyNode()
		s := agentService{id: w.name + e.unique(), node: to.Name, wipes: e.eventsOf(to.Name).wipes, deregister: rejected}
		s.register = e.send("agent register", to, func(ctx context.Context, c *api.Client) error {
			return c.RegisterService(ctx, api.ServiceRegistration{ID: s.id, Name: w.name, Checks: []api.CheckRegistration{{TTL: "1h", Status: api.HealthPassing}}})
		}, notPersisted).outcome
		if s.register == acknowledged && e.oneIn(2) && e.think(10) {
			s.deregister = s.remove(e, to).outcome
		}
		w.services = append(w.services, s)
	}
}

func (s agentService) remove(e *epoch, to *target) op {
	return e.send("agent deregister", to, func(ctx context.Context, c *api.Client) error { return c.DeregisterService(ctx, s.id) }, notFound, notPersisted)
}

// check compares the service with the IDs in the catalog.
func (s agentService) check(catalog []string) error {
	found := slices.Contains(catalog, s.id)
	if found && (s.register == rejected || s.deregister == acknowledged) || !found && s.register == acknowledged && s.deregister == rejected {
		return fmt.Errorf("%s of %s: registration %v, deregistration %v, in the catalog: %v", s.id, s.node, s.register, s.deregister, found)
	}
	return nil
}

func (w *agentServices) verify() {
	e := w.e
	e.eventually("the catalog matches the agents' services", func() error {
		r := e.readService(e.anyNode(), w.name, api.Read{Consistency: api.Consistent})
		err := r.err
		for _, s := range w.services {
			if err == nil && e.node(s.node) != nil && e.eventsOf(s.node).wipes == s.wipes {
				err = s.check(r.found)
			}
		}
		return err
	})
}

func (w *agentServices) cleanup(live *epoch) {
	for _, s := range w.services {
		if to := live.node(s.node); to != nil && s.deregister != acknowledged {
			live.eventually("an agent deregisters a service", func() error {
				if err := s.remove(live, to).err; !notFound.matches(err) {
					return err
				}
				return nil
			})
		}
	}
}
