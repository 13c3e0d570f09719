// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// mayRead reports whether the caller may read a service and its checks, or the node's own checks if the name is empty.
func (o Local) mayRead(service string) bool {
	if service == "" {
		return o.id.May(aclrules.Node, o.node, aclrules.Read)
	}
	return o.id.May(aclrules.Service, service, aclrules.Read)
}

// listed is like mayRead, and marks the response as filtered if it returns false.
func (o Local) listed(service string) bool {
	may := o.mayRead(service)
	if !may {
		MarkFiltered(o.ctx)
	}
	return may
}

// Len returns the number of all services and checks, which must not be shown to the caller.
func (o Local) Len() int { return o.agent.Len() }

// Revisions identify the results of Services and Checks. They are zero unless the caller may read every entry, because only such
// callers can share a result.
func (o Local) Revisions() localstate.Revisions {
	if !o.id.MayAll(aclrules.Service, "", aclrules.Read) || !o.mayRead("") {
		return localstate.Revisions{}
	}
	return o.agent.Revisions()
}

// Services returns the services that the caller may read.
func (o Local) Services() map[string]api.NodeService { return o.agent.Services(o.listed) }

// Checks returns the checks that the caller may read.
func (o Local) Checks() map[string]api.HealthCheck { return o.agent.Checks(o.listed) }

// Service is like localstate.Agent.Service. A service that the caller may not read cannot be told from a missing one.
func (o Local) Service(id string) (*api.NodeService, <-chan struct{}) {
	s, changed := o.agent.Service(id)
	if s == nil || !o.mayRead(s.Service) {
		return nil, changed
	}
	return s, changed
}

// InstancesWithID returns what the caller may read of a service.
func (o Local) InstancesWithID(id string) []localstate.Instance {
	return o.readable(o.agent.InstancesWithID(id))
}

// InstancesNamed returns what the caller may read of the services with a name.
func (o Local) InstancesNamed(name string) []localstate.Instance {
	return o.readable(o.agent.InstancesNamed(name))
}

// readable modifies all. A hidden service does not mark the response, because that would reveal that it exists.
func (o Local) readable(all []localstate.Instance) []localstate.Instance {
	all = slices.DeleteFunc(all, func(one localstate.Instance) bool { return !o.mayRead(one.Service.Service) })
	for i := range all {
		all[i].Checks = slices.DeleteFunc(all[i].Checks, func(c api.HealthCheck) bool { return !o.listed(c.ServiceName) })
	}
	return all
}
