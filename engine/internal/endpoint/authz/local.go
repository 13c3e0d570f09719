// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"cmp"
	"context"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Local is the caller's view of this node's services and checks. It wraps the methods of localstate.Agent with ACL
// checks.
type Local struct {
	guard  *Guard
	agent  *localstate.Agent
	ctx    context.Context // the request's
	id     *acl.Identity
	token  string // used to sync to the catalog
	node   string
	denies bool // ACLs are on, and their default policy is deny
	// claims is set while a client node only assumes the ACL settings. The agent checks them again once it knows.
	claims *localstate.Claims
}

// Local returns the caller's view of this node's services and checks.
func (g *Guard) Local(ctx context.Context) (Local, error) {
	if g.services == nil {
		return Local{}, request.Error(http.StatusNotImplemented, "this node does not support local services")
	}
	assumed := g.assumesACLs()
	id, err := g.Identity(ctx)
	assumed = assumed || g.assumesACLs() // resolving the token may begin or end the assumption
	if assumed && id == nil && err == nil {
		// The servers could not verify the node's owner and recovery tokens. Any other token is checked with its claims.
		id, _ = g.Access.Who(ctx, secretIn(ctx))
	}
	on, allows := g.Access.On()
	node := g.node.Name()
	if err == nil {
		err = id.CheckEntriesOf(node, aclrules.Write) // a client node's certificate does not extend to a server's services
	}
	var claims *localstate.Claims
	if assumed && (id == nil || id.Accessor != acl.OwnerName) {
		claims = &localstate.Claims{}
	}
	return Local{g, g.services, ctx, id, g.syncToken(ctx, id), node, on && !allows, claims}, err
}

// assumesACLs reports whether this is a client node, or a server without a cluster, that only assumes the ACL settings.
func (g *Guard) assumesACLs() bool {
	return (g.node.Relays || g.joiner != nil) && g.Access.Uninformed()
}

// check returns an error if the caller lacks a permission. Every permission that a change needs must pass through it.
func (o Local) check(resource aclrules.Resource, name string, a aclrules.Access) error {
	o.claims.Add(resource, name, a)
	return o.id.Check(resource, name, a)
}

// unrestricted reports whether ACLs are known to be disabled.
func (o Local) unrestricted() bool { return o.id == nil && o.claims == nil }

// NodeMeta returns the metadata that is configured for this node.
func (g *Guard) NodeMeta() map[string]string {
	if g.services == nil {
		return nil
	}
	return g.services.NodeMeta()
}

// owner checks a permission on a service, or on the node if the name is empty.
func (o Local) owner(name string, a aclrules.Access) error {
	if name == "" {
		return o.check(aclrules.Node, o.node, a)
	}
	return o.check(aclrules.Service, name, a)
}

// mayWrite requires write permission on the service with the given ID, or on the node if that service does not exist.
func (o Local) mayWrite(has localstate.Owners, service string) error {
	return o.owner(has.ServiceName(service), aclrules.Write)
}

// by returns the sender of a change.
func (o Local) by(check localstate.Permit) *localstate.Caller {
	return &localstate.Caller{Token: o.token, Permit: check, Claims: o.claims, Author: Author(o.ctx)}
}

// charged makes the sender of a change pay for the entries that it adds.
func (o Local) charged(by *localstate.Caller) *localstate.Caller {
	by.Client = o.guard.Client(o.ctx).Group() // the entries outlast the connection, and are saved without a host
	return by
}

// permit is like by, but skips the check while ACLs are disabled, because some checks scan all entries of the node.
func (o Local) permit(check localstate.Permit) *localstate.Caller {
	if o.unrestricted() {
		return o.by(nil)
	}
	return o.by(check)
}

// mayReplaceService requires write on each service whose catalog entry has this ID.
func (o Local) mayReplaceService(has localstate.Owners, id string) error {
	names := has.NamesOfServices(id)
	if localstate.SameID(id, contract.ServersName) {
		names = append(names, contract.ServersName)
	}
	for _, name := range names {
		if err := o.owner(name, aclrules.Write); err != nil {
			return err
		}
	}
	return nil
}

// mayReplaceChecks requires write on the owner of each check whose catalog entry has this ID, or may get it.
func (o Local) mayReplaceChecks(has localstate.Owners, id string) error {
	owners := has.ServicesOfChecks(id) // the empty string stands for the node
	if service, reserved := localstate.MaintenanceOf(id); reserved || localstate.SameID(id, contract.SerfHealth) {
		owners = append(owners, service)
	}
	for _, service := range owners {
		if err := o.mayWrite(has, service); err != nil {
			return err
		}
	}
	return nil
}

// mayRun checks the permissions that a check needs because of what it does.
func (o Local) mayRun(has localstate.Owners, d *servicedef.Check) error {
	switch kind := d.Kind(); {
	case kind == servicedef.Script && !has.AcceptsScripts(): // the agent refuses it
	case kind == servicedef.Script && (o.id == nil || !o.denies):
		return request.Error(http.StatusForbidden, "Permission denied: script checks over HTTP need ACLs that deny by default, "+
			"because any client could run commands otherwise. Enable them, or define the check in a configuration file")
	case kind == servicedef.Script:
		return o.owner("", aclrules.Write)
	case d.AliasNode != "":
		return o.check(aclrules.Node, d.AliasNode, aclrules.Read)
	case has.ServiceName(d.AliasService) != "":
		return o.owner(has.ServiceName(d.AliasService), aclrules.Read)
	}
	return nil
}

func (o Local) AddService(ctx context.Context, s servicedef.Service, replace bool) error {
	if err := o.check(aclrules.Service, s.Service, aclrules.Write); err != nil && s.Service != "" {
		return err
	}
	return o.agent.AddService(ctx, s, replace, o.charged(o.by(func(has localstate.Owners) (err error) {
		for i := range s.Checks {
			err = cmp.Or(err, o.mayRun(has, &s.Checks[i]))
		}
		if err != nil || o.unrestricted() {
			return err
		}
		for i := range s.Checks {
			err = cmp.Or(err, o.mayReplaceChecks(has, s.Checks[i].CheckID))
		}
		return cmp.Or(o.mayReplaceService(has, s.ID), err)
	})))
}

func (o Local) RemoveService(ctx context.Context, id string) error {
	return o.agent.RemoveService(ctx, id, o.permit(func(has localstate.Owners) error {
		return cmp.Or(o.mayWrite(has, id), o.mayReplaceService(has, id))
	}))
}

func (o Local) AddCheck(ctx context.Context, d servicedef.Check) error {
	return o.agent.AddCheck(ctx, d, o.charged(o.by(func(has localstate.Owners) error {
		if err := o.mayRun(has, &d); err != nil || o.unrestricted() {
			return err
		}
		return cmp.Or(o.mayWrite(has, d.ServiceID), o.mayReplaceChecks(has, d.CheckID))
	})))
}

// mayWriteCheck allows a write to an unknown check, so that the client gets 404 and registers the check again.
func (o Local) mayWriteCheck(has localstate.Owners, id string) error {
	if !has.HasCheck(id) {
		return nil
	}
	return o.mayWrite(has, has.ServiceOfCheck(id))
}

func (o Local) RemoveCheck(ctx context.Context, id string) error {
	return o.agent.RemoveCheck(ctx, id, o.permit(func(has localstate.Owners) error {
		if !has.HasCheck(id) {
			return nil
		}
		return cmp.Or(o.mayWriteCheck(has, id), o.mayReplaceChecks(has, id))
	}))
}

func (o Local) Update(ctx context.Context, id, status, output string) error {
	return o.agent.Update(ctx, id, status, output, o.permit(func(has localstate.Owners) error { return o.mayWriteCheck(has, id) }))
}

func (o Local) Maintain(ctx context.Context, service string, on bool, reason string) error {
	return o.agent.Maintain(ctx, service, on, reason, o.charged(o.permit(func(has localstate.Owners) error { return o.mayWrite(has, service) })))
}

// syncToken returns the token with which this node writes a client's change to the catalog.
func (g *Guard) syncToken(ctx context.Context, id *acl.Identity) string {
	secret := secretIn(ctx)
	if g.node.Relays && id != nil && id.Accessor == acl.OwnerName { // the servers do not know a client node's owner
		return ""
	}
	if !acl.WellFormed(secret) { // only while ACLs are disabled
		return ""
	}
	return secret
}
