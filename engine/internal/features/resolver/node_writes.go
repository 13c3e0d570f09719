// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A node proves its name with its certificate. That is enough to write its node entry and its own checks. It is also
// enough for changes that cannot attract more of a service's traffic: deregistering the service, or reporting worse
// health. Any other change of a service or its checks needs a token with service:write.
//
// An instance whose token has expired can therefore still fail and be removed, but it cannot recover.

// errNoService is returned for a check whose service is not in the catalog, so that no permission can be determined.
var errNoService = errors.New("Missing service registration") //nolint:staticcheck // Consul's text

// Enforcement reports whether the writes of nodes need tokens, according to the local state.
func (a *Resolver) Enforcement() acl.Enforcement {
	if on, _ := a.On(); !on {
		return acl.NotEnforced
	}
	return acl.EnforcementOf(a.replica.State().Settings())
}

// AuthorizeNode checks the token of a transaction that a node sends for its own entries. The catalog must be as recent as
// the leader's. Only acl.ErrDenied and acl.ErrUnknown are refusals: after any other error the node may retry.
func (a *Resolver) AuthorizeNode(ctx context.Context, node, secret string, catalog kv.Catalog, ops []kv.TxnOp) error {
	if err := a.Settled(ctx); err != nil || a.Enforcement() != acl.Enforced {
		return err
	}
	needed, err := permissionsFor(catalog, ops, secret != "")
	if err != nil || len(needed) == 0 {
		return err
	}
	id, err := a.Who(ctx, secret)
	for _, p := range needed {
		if err == nil {
			err = id.Check(p.resource, p.name, aclrules.Write)
		}
		if err != nil {
			if acl.Refused(err) && node != a.opts.Node { // a server reports its own refusals separately
				a.refusals.add(refusal{node, p}, err)
			}
			return err
		}
	}
	return nil
}

// A permission is write access to a service or a node.
type permission struct {
	resource aclrules.Resource
	name     string
}

func (p permission) String() string { return fmt.Sprintf("%v %.100q", p.resource, p.name) }

// permissionsFor returns the permissions that a node's token needs for a transaction. Writing a node check requires no
// token, but if the node presents a token, it must permit that write.
func permissionsFor(catalog kv.Catalog, ops []kv.TxnOp, presented bool) (needed []permission, err error) {
	written := map[string]string{} // the names of services, by folded ID
	for i := range ops {
		if !ops[i].Verb.Writes() {
			continue
		}
		about := ops[i].About()
		if s, ok := about.Next.(api.NodeService); ok {
			written[about.ID], needed = s.Service, append(needed, permission{aclrules.Service, s.Service})
		}
		if about.Table != kv.VerbSetCheck {
			continue
		}
		was, exists := catalog.CheckOf(about.Node, about.ID)
		next, sets := about.Next.(api.HealthCheck)
		stays := exists && sets && localstate.SameID(was.ServiceID, next.ServiceID)
		if exists && !stays && was.ServiceID != "" && was.Status != api.HealthPassing { // the service loses a failing check
			needed = append(needed, permission{aclrules.Service, was.ServiceName})
		}
		switch {
		case !sets, stays && degrades(was.Status, next.Status):
		case next.ServiceID != "":
			s, _ := catalog.ServiceOf(about.Node, next.ServiceID)
			name := cmp.Or(written[localstate.FoldID(next.ServiceID)], s.Service)
			if name == "" {
				return nil, errNoService
			}
			needed = append(needed, permission{aclrules.Service, name})
		case presented:
			needed = append(needed, permission{aclrules.Node, next.Node})
		}
	}
	return needed, nil
}

// degrades reports whether a check becomes worse, or stays critical.
func degrades(was, next string) bool {
	return next == api.HealthCritical || was == api.HealthPassing && next == api.HealthWarning
}

// ResolveToken implements localstate.ACLs by calling Who.
func (a *Resolver) ResolveToken(ctx context.Context, secret string) (*acl.Identity, error) {
	return a.Who(ctx, secret)
}
