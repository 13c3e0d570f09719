// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// aliasEvery is how often an alias check reads another node's health from the catalog.
const aliasEvery = 2 * time.Second

// follow keeps an alias check at the status of its target.
func (a *Agent) follow(ctx context.Context, c *check) {
	if c.def.AliasNode != "" && a.cfg.Lookup != nil {
		a.followCatalog(ctx, c)
		return
	}
	for {
		a.mu.Lock()
		if ctx.Err() == nil {
			status, output := aliasResult(&c.def, a.localLocked(c.def.AliasService))
			a.setLocked(c, status, output)
		}
		changed := a.mu.changed
		a.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// followCatalog keeps the last status while no server responds: a cluster outage does not mean that the target is down.
func (a *Agent) followCatalog(ctx context.Context, c *check) {
	for wait := time.Duration(0); retry.Sleep(ctx, wait); wait = aliasEvery {
		target, err := a.cfg.Lookup(ctx, c.def.AliasNode)
		a.mu.Lock()
		if err == nil && ctx.Err() == nil {
			status, output := aliasResult(&c.def, &target)
			a.setLocked(c, status, output)
		}
		a.mu.Unlock()
	}
}

// localLocked lists one of this node's services, with its checks and the node's.
func (a *Agent) localLocked(service string) *Listing {
	l := &Listing{Node: api.Node{Node: a.cfg.Node}}
	if s := a.mu.services[service]; s != nil {
		l.Services = []api.NodeService{s.def}
	}
	for _, c := range a.mu.checks {
		if c.def.ServiceID == "" || c.def.ServiceID == service {
			l.Checks = append(l.Checks, a.healthLocked(c))
		}
	}
	return l
}

// aliasResult returns the worst status among the checks of the target and of its node. The output omits the output of
// those checks, which readers of the alias may not be permitted to see.
func aliasResult(d *servicedef.Check, target *Listing) (status, output string) {
	switch {
	case target.Node.Node == "":
		return api.HealthCritical, fmt.Sprintf("Node %q could not be found", d.AliasNode)
	case d.AliasService != "" && !slices.ContainsFunc(target.Services, func(s api.NodeService) bool { return SameID(s.ID, d.AliasService) }):
		return api.HealthCritical, fmt.Sprintf("Service %q could not be found on node %q", d.AliasService, target.Node.Node)
	}
	status = api.HealthPassing
	for _, c := range target.Checks {
		// An alias would stay critical forever if it counted itself, or an alias check of the node that in turn counts this
		// alias.
		circular := c.Type == string(servicedef.Alias) && (c.ServiceID == "" || c.CheckID == d.CheckID && c.ServiceID == d.ServiceID)
		if !circular && (c.ServiceID == "" || SameID(c.ServiceID, d.AliasService)) && Worse(c.Status, status) {
			status = c.Status
		}
	}
	if status == api.HealthPassing {
		return status, "All checks passing."
	}
	return status, "An aliased check is " + status + "."
}
