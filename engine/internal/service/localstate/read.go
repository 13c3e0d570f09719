// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"slices"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Revisions identify the results of Agent.Services and Agent.Checks. Each grows whenever its result may change.
type Revisions struct{ Services, Checks uint64 }

// lastRevision is common to all agents, because a server that joins its cluster replaces its agent, and keeps its cache of responses.
var lastRevision atomic.Uint64

// Revisions returns the current ones.
func (a *Agent) Revisions() Revisions {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.revisions
}

func (a *Agent) reviseServicesLocked() {
	a.mu.revisions.Services = lastRevision.Add(1)
	a.reviseChecksLocked() // they repeat the name and the tags of their service
}

func (a *Agent) reviseChecksLocked() { a.mu.revisions.Checks = lastRevision.Add(1) }

// A Choice selects entries by the name of their service, which is empty for the node's own checks. The agent calls it under its
// mutex, so it must not block or call the agent. nil selects all.
type Choice func(service string) bool

func (c Choice) selects(service string) bool { return c == nil || c(service) }

// Services returns some of the node's services by ID.
func (a *Agent) Services(choice Choice) map[string]api.NodeService {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := map[string]api.NodeService{}
	for id, s := range a.mu.services {
		if choice.selects(s.def.Service) {
			all[id] = s.current()
		}
	}
	return all
}

// Service returns the service with an ID, or nil. changed is closed by the next change of any service or check.
func (a *Agent) Service(id string) (_ *api.NodeService, changed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.mu.services[id]; s != nil {
		return new(s.current()), a.mu.changed
	}
	return nil, a.mu.changed
}

// Checks returns some checks of the node and of its services, by ID.
func (a *Agent) Checks(choice Choice) map[string]api.HealthCheck {
	a.mu.Lock()
	defer a.mu.Unlock()
	all := map[string]api.HealthCheck{}
	for id, c := range a.mu.checks {
		if choice.selects(Owners{a}.ServiceName(c.def.ServiceID)) {
			all[id] = a.shownLocked(c)
		}
	}
	return all
}

func (a *Agent) shownLocked(c *check) api.HealthCheck {
	h := a.healthLocked(c)
	h.StatusChangedAt = c.changed // registrations omit it, because the catalog keeps its own
	return h
}

// An Instance is a service with its checks and those of the node, in the order of their IDs.
type Instance struct {
	Service api.NodeService
	Checks  []api.HealthCheck
}

// InstancesWithID returns the service with an ID, if it exists.
func (a *Agent) InstancesWithID(id string) []Instance {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.services[id] == nil {
		return nil
	}
	return []Instance{a.instanceLocked(id)}
}

// InstancesNamed returns the services with a name, in the order of their IDs.
func (a *Agent) InstancesNamed(name string) (all []Instance) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range a.mu.named[name] {
		all = append(all, a.instanceLocked(id))
	}
	return all
}

func (a *Agent) instanceLocked(id string) Instance {
	checks := slices.Concat(a.mu.checksOf[""], a.mu.checksOf[id])
	slices.Sort(checks)
	one := Instance{Service: a.mu.services[id].current(), Checks: make([]api.HealthCheck, len(checks))}
	for i, check := range checks {
		one.Checks[i] = a.shownLocked(a.mu.checks[check])
	}
	return one
}
