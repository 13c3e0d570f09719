// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// own are the services and checks of this node, for who asks. Its methods are those of checks.Agent.
type own struct {
	agent *checks.Agent
	ctx   context.Context //nolint:containedctx // the request's
	id    *acl.Identity
	node  string
}

// local are the services of this node.
func (h *handler) local(ctx context.Context) (own, error) {
	if h.services == nil {
		return own{}, &statusError{http.StatusNotImplemented, "this node keeps no services of its own"}
	}
	id, err := h.who(ctx)
	return own{h.services, ctx, id, h.backend.Stores().Node}, err
}

// owner checks a right on a service, or on the node where there is none of that ID.
func (o own) owner(service string, a acl.Access) error {
	services, _ := o.agent.Services()
	if s, ok := services[service]; ok {
		return o.id.Check(acl.Service, s.Service, a)
	}
	return o.id.Check(acl.Node, o.node, a)
}

func (o own) ownerOfCheck(check string) error {
	return o.owner(o.agent.Checks()[check].ServiceID, acl.Write)
}

func (o own) Services() (map[string]api.NodeService, <-chan struct{}) {
	all, changed := o.agent.Services()
	return o.chosen(all), changed
}

func (o own) chosen(all map[string]api.NodeService) map[string]api.NodeService {
	if o.id == nil {
		return all
	}
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(_ string, s api.NodeService) bool {
		hidden := !o.id.May(acl.Service, s.Service, acl.Read)
		if hidden {
			hide(o.ctx)
		}
		return hidden
	})
	return all
}

func (o own) Checks() map[string]api.HealthCheck {
	all := o.agent.Checks()
	if o.id == nil {
		return all
	}
	all = maps.Clone(all)
	maps.DeleteFunc(all, func(_ string, c api.HealthCheck) bool {
		hidden := o.owner(c.ServiceID, acl.Read) != nil
		if hidden {
			hide(o.ctx)
		}
		return hidden
	})
	return all
}

// mayReplaceService requires write on each service whose catalog entry has this ID.
func (o own) mayReplaceService(id string) error {
	if checks.SameID(id, contract.ServersName) {
		if err := o.id.Check(acl.Service, contract.ServersName, acl.Write); err != nil {
			return err
		}
	}
	services, _ := o.agent.Services()
	for other, s := range services {
		if checks.SameID(other, id) {
			if err := o.id.Check(acl.Service, s.Service, acl.Write); err != nil {
				return err
			}
		}
	}
	return nil
}

// mayReplaceChecks requires write on the owner of each check whose catalog entry has one of these IDs, or may get it.
func (o own) mayReplaceChecks(ids ...string) error {
	if o.id == nil {
		return nil
	}
	owners := map[string]bool{} // IDs of services, and the empty string for the node
	existing := o.agent.Checks()
	for _, id := range ids {
		if service, reserved := checks.MaintenanceOf(id); reserved || checks.SameID(id, contract.SerfHealth) {
			owners[service] = true
		}
		for other, c := range existing {
			if checks.SameID(other, id) {
				owners[c.ServiceID] = true
			}
		}
	}
	for _, service := range slices.Sorted(maps.Keys(owners)) {
		if err := o.owner(service, acl.Write); err != nil {
			return err
		}
	}
	return nil
}

func (o own) AddService(ctx context.Context, s api.NodeService, defs []checks.Definition, replace bool) error {
	id, checkIDs := cmp.Or(s.ID, s.Service), make([]string, len(defs))
	for i := range defs {
		checkIDs[i] = checks.CheckID(id, defs, i)
	}
	if err := cmp.Or(o.id.Check(acl.Service, s.Service, acl.Write), o.mayReplaceService(id), o.mayReplaceChecks(checkIDs...)); err != nil {
		return err
	}
	return o.agent.AddService(ctx, s, defs, replace)
}

func (o own) RemoveService(ctx context.Context, id string) error {
	if err := cmp.Or(o.owner(id, acl.Write), o.mayReplaceService(id)); err != nil {
		return err
	}
	return o.agent.RemoveService(ctx, id)
}

func (o own) AddCheck(ctx context.Context, d checks.Definition) error {
	if err := cmp.Or(o.owner(d.ServiceID, acl.Write), o.mayReplaceChecks(cmp.Or(d.CheckID, d.Name))); err != nil {
		return err
	}
	return o.agent.AddCheck(ctx, d)
}

func (o own) RemoveCheck(ctx context.Context, id string) error {
	if err := cmp.Or(o.ownerOfCheck(id), o.mayReplaceChecks(id)); err != nil {
		return err
	}
	return o.agent.RemoveCheck(ctx, id)
}

func (o own) Update(id, status, output string) error {
	if err := o.ownerOfCheck(id); err != nil {
		return err
	}
	return o.agent.Update(id, status, output)
}

func (o own) Maintain(ctx context.Context, service string, on bool, reason string) error {
	if err := o.owner(service, acl.Write); err != nil {
		return err
	}
	return o.agent.Maintain(ctx, service, on, reason)
}
