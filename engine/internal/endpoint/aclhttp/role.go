// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func (e *Endpoints) Roles(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	policy := r.URL.Query().Get("policy")
	candidates := c.AllObjects(kv.ACL, acl.RolePrefix)
	if policy != "" {
		candidates = c.MayRefer(acl.RolePrefix, kv.ToPolicy, policy)
	}
	return request.WriteObjects(w, r, p, candidates, func(o *kv.Object) (api.ACLRole, bool) {
		role := acl.RoleIn(o)
		if policy != "" && !hasLink(role.Policies, policy) {
			return role, false
		}
		role.Policies = currentLinks(c, role.Policies, acl.PolicyLink)
		return role, true
	})
}

func (e *Endpoints) RoleByName(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	link, ok := acl.RoleLink(c, "", p.Rest)
	if !ok {
		return notFound("role")
	}
	role, _ := acl.Role(c, link.ID)
	role.Policies = currentLinks(c, role.Policies, acl.PolicyLink)
	return request.WriteJSON(w, role, p.Pretty)
}

// Role creates, reads, updates or deletes a role.
func (e *Endpoints) Role(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	p.Rest = strings.ToLower(p.Rest)
	was, there := acl.Role(c, p.Rest)
	switch {
	case restores(r) && !isID(p.Rest):
		return errRestoredID
	case p.Rest != "" && !there && r.Method != http.MethodDelete && !restores(r):
		return notFound("role")
	case r.Method == http.MethodGet:
		was.Policies = currentLinks(c, was.Policies, acl.PolicyLink)
		return request.WriteJSON(w, was, p.Pretty)
	case r.Method == http.MethodDelete:
		authz.AuditDetail(r.Context(), "name", was.Name)
		return e.deleteByID(w, r, p, c, "role", acl.RolePrefix, closeBootstrapForRole(c, p.Rest, was.Policies)...)
	}
	var req struct {
		api.ACLRole
		clusterWide
	}
	if err := request.ReadJSON(w, r, &req); err != nil {
		return err
	}
	role := req.ACLRole
	if role.ID != "" && !strings.EqualFold(role.ID, p.Rest) {
		return request.BadRequest("Invalid Role: omit its ID, or use the ID in the path")
	}
	if err := checkName("Role", role.Name, aclrules.CheckRoleName); err != nil {
		return err
	}
	find := acl.PolicyLink
	if restores(r) {
		find = policyOrDeleted
	}
	if role.Policies, err = resolveLinks(c, "policy", role.Policies, find); err != nil {
		return err
	}
	if err := checkIdentities(role.ServiceIdentities, role.NodeIdentities); err != nil {
		return err
	}
	if role.TemplatedPolicies, err = resolveTemplates(role.TemplatedPolicies); err != nil {
		return err
	}
	if role.ID = p.Rest; role.ID == "" {
		role.ID = request.NewID(r.Context())
	}
	role.ClaimTime, err = claimAfter(r, c, was.ClaimTime)
	if err != nil {
		return err
	}
	role.Hash, role.CreateIndex, role.ModifyIndex = "", 0, 0
	role.Hash = hashOf(role)
	authz.AuditDetail(r.Context(), "role", role.ID)
	authz.AuditDetail(r.Context(), "name", role.Name)
	auditLinks(r.Context(), "policies", role.Policies)
	auditIdentities(r.Context(), role.ServiceIdentities, role.NodeIdentities)
	auditTemplates(r.Context(), role.TemplatedPolicies)
	op, err := object(acl.RolePrefix, role.ID, acl.RoleAlias(role.Name), role, was.ModifyIndex)
	if err == nil {
		ops := append(closeBootstrapForRole(c, role.ID, slices.Concat(was.Policies, role.Policies)), asUpdate(op, restores(r) && !there)...)
		err = e.changeACL(r.Context(), fmt.Sprintf("Invalid Role: A Role with Name %q already exists", role.Name), ops...)
	}
	if err != nil {
		return err
	}
	o := e.written(r.Context(), acl.RolePrefix+role.ID)
	role.CreateIndex, role.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return request.WriteJSON(w, role, p.Pretty)
}

// A finder resolves an ID or a name to a link.
type finder func(c kv.Catalog, id, name string) (api.ACLLink, bool)

// resolveLinks resolves links to their stored form and removes duplicates. A link to a missing object is an error.
func resolveLinks(c kv.Catalog, kind string, links []api.ACLLink, find finder) ([]api.ACLLink, error) {
	var all []api.ACLLink
	for _, l := range links {
		is, ok := find(c, l.ID, l.Name)
		if !ok {
			return nil, request.BadRequest("No such ACL %s: %q", kind, cmp.Or(l.ID, l.Name))
		}
		if !hasLink(all, is.ID) {
			all = append(all, is)
		}
	}
	return all, nil
}

func hasLink(links []api.ACLLink, id string) bool {
	return slices.ContainsFunc(links, func(l api.ACLLink) bool { return l.ID == id })
}

// currentLinks returns the links with their current names, omitting links to deleted objects.
func currentLinks(c kv.Catalog, links []api.ACLLink, find finder) []api.ACLLink {
	var all []api.ACLLink
	for _, l := range links {
		if is, ok := find(c, l.ID, ""); ok {
			all = append(all, api.ACLLink{ID: l.ID, Name: is.Name})
		}
	}
	return all
}

func checkIdentities(services []api.ACLServiceIdentity, nodes []api.ACLNodeIdentity) error {
	for _, s := range services {
		if s.ServiceName == "" {
			return request.BadRequest("Service identity is missing the service name field")
		}
	}
	for _, n := range nodes {
		if n.NodeName == "" {
			return request.BadRequest("Node identity is missing the node name field")
		}
	}
	return nil
}
