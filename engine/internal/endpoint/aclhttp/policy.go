// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func (e *Endpoints) Policies(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	return request.WriteList(w, r, p, func(l *request.List[api.ACLPolicy]) error {
		builtin := acl.Builtin()
		for i := range builtin {
			builtin[i].Rules = ""
		}
		if err := l.AddAll(builtin); err != nil {
			return err
		}
		return l.AddObjects(c.AllObjects(kv.ACL, acl.PolicyPrefix), func(o *kv.Object) (api.ACLPolicy, bool) {
			one := acl.PolicyIn(o)
			one.Rules = ""
			return one, true
		})
	})
}

func (e *Endpoints) PolicyByName(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	link, ok := acl.PolicyLink(c, "", strings.ReplaceAll(p.Rest, "%2F", "/")) // Consul's Go client escapes the name twice
	if !ok {
		return notFound("policy")
	}
	policy, _ := acl.Policy(c, link.ID)
	return request.WriteJSON(w, policy, p.Pretty)
}

// Policy creates, reads, updates or deletes a policy.
func (e *Endpoints) Policy(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	p.Rest = strings.ToLower(p.Rest)
	was, there := acl.Policy(c, p.Rest)
	switch {
	case restores(r) && !isID(p.Rest):
		return errRestoredID
	case p.Rest != "" && !there && r.Method != http.MethodDelete && !restores(r):
		return notFound("policy")
	case r.Method == http.MethodGet:
		return request.WriteJSON(w, was, p.Pretty)
	case p.Rest == acl.ManagementID, p.Rest == acl.ReadOnlyID:
		return request.Failed("Delete or change operation not permitted on the builtin " + was.Name + " policy")
	case r.Method == http.MethodDelete:
		authz.AuditDetail(r.Context(), "name", was.Name)
		return e.deleteByID(w, r, p, c, "policy", acl.PolicyPrefix)
	}
	var req struct {
		api.ACLPolicy
		clusterWide
	}
	if err := request.ReadJSON(w, r, &req); err != nil {
		return err
	}
	policy := req.ACLPolicy
	if policy.ID != "" && !strings.EqualFold(policy.ID, p.Rest) {
		return request.BadRequest("Invalid Policy: omit its ID, or use the ID in the path")
	}
	if err := checkName("Policy", policy.Name, aclrules.CheckPolicyName); err != nil {
		return err
	}
	rules, warnings, err := aclrules.Inspect(policy.Rules)
	if err != nil {
		return request.BadRequest("%v", err)
	}
	if policy.ID = p.Rest; policy.ID == "" {
		policy.ID = request.NewID(r.Context())
	}
	policy.ClaimTime, err = claimAfter(r, c, was.ClaimTime)
	if err != nil {
		return err
	}
	policy.Hash, policy.CreateIndex, policy.ModifyIndex = "", 0, 0
	policy.Hash = hashOf(policy)
	authz.AuditDetail(r.Context(), "policy", policy.ID)
	authz.AuditDetail(r.Context(), "name", policy.Name)
	taken := fmt.Sprintf("Invalid Policy: A Policy with Name %q already exists", policy.Name)
	if policy.Name == acl.ManagementName {
		return request.Failed(taken)
	}
	op, err := object(acl.PolicyPrefix, policy.ID, acl.PolicyAlias(policy.Name), policy, was.ModifyIndex)
	if err == nil {
		err = e.changeACL(r.Context(), taken, asUpdate(op, restores(r) && !there)...)
	}
	if err != nil {
		return err
	}
	acl.LogWarnings(e.node.Log, policy.Name, warnings)
	o := e.written(r.Context(), acl.PolicyPrefix+policy.ID)
	acl.KeepParsed(o, policy.Rules, rules)
	policy.CreateIndex, policy.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return request.WriteJSON(w, policy, p.Pretty)
}
