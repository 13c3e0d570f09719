// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/login"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func (e *Endpoints) AuthMethods(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	return request.WriteObjects(w, r, p, c.AllObjects(kv.ACL, acl.MethodPrefix), func(o *kv.Object) (api.ACLAuthMethod, bool) {
		m, _ := acl.AuthMethod(c, strings.TrimPrefix(o.Name, acl.MethodPrefix))
		m.Config = nil
		return shownMethod(m), true
	})
}

// shownMethod returns an auth method as responses have it, with its duration spelled as in Consul.
func shownMethod(m api.ACLAuthMethod) api.ACLAuthMethod {
	if ttl, err := time.ParseDuration(m.MaxTokenTTL); err == nil {
		m.MaxTokenTTL = ttl.String()
	}
	return m
}

// AuthMethod creates, reads, updates and deletes an auth method. The state machine deletes its rules and tokens with it.
func (e *Endpoints) AuthMethod(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	was, exists := acl.AuthMethod(c, p.Rest)
	switch {
	case r.Method == http.MethodDelete:
		return e.deleteByID(w, r, p, c, "auth method", acl.MethodPrefix)
	case !exists && (p.Rest != "" || r.Method == http.MethodGet):
		return notFound("auth method")
	case r.Method == http.MethodGet:
		if e.guard.Check(r.Context(), aclrules.ACL, "", aclrules.Write) != nil {
			login.Redact(&was)
		}
		return request.WriteJSON(w, shownMethod(was), p.Pretty)
	}
	var req struct {
		api.ACLAuthMethod
		clusterWide
		NamespaceRules []json.RawMessage
	}
	if err := request.ReadJSON(w, r, &req); err != nil {
		return err
	}
	m := req.ACLAuthMethod
	if p.Rest == "" && !p.CreateOnly && !request.FromPreviousClient(r) { // as in Consul, this updates an existing one
		was, exists = acl.AuthMethod(c, m.Name)
	}
	m.Name, m.Type, m.CreateIndex, m.ModifyIndex = cmp.Or(m.Name, was.Name), cmp.Or(m.Type, was.Type), 0, 0
	switch {
	case len(req.NamespaceRules) > 0:
		return request.BadRequest("Invalid Auth Method: namespaces are not supported: omit NamespaceRules")
	case exists && (m.Name != was.Name || m.Type != was.Type):
		return request.BadRequest("Invalid Auth Method: its Name and Type cannot be changed: create another one")
	}
	if err := checkName("Auth Method", m.Name, aclrules.CheckMethodName); err != nil {
		return err
	}
	if _, err := login.Compile(&m); err != nil {
		return request.BadRequest("Invalid Auth Method: %v", err)
	}
	m.ClaimTime, err = claimAfter(r, c, was.ClaimTime)
	if err != nil {
		return err
	}
	authz.AuditDetail(r.Context(), "name", m.Name)
	op, err := object(acl.MethodPrefix, m.Name, "", m, was.ModifyIndex)
	if err == nil {
		err = e.changeACL(r.Context(), "", op)
	}
	if !exists && errors.Is(err, request.ErrChanged) {
		return request.Failed(fmt.Sprintf("Invalid Auth Method: An Auth Method with Name %q already exists", m.Name))
	}
	if err != nil {
		return err
	}
	o := e.written(r.Context(), acl.MethodPrefix+m.Name)
	m.CreateIndex, m.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return request.WriteJSON(w, shownMethod(m), p.Pretty)
}

func (e *Endpoints) BindingRules(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	rules := acl.RuleObjects(c, r.URL.Query().Get("authmethod"))
	return request.WriteObjects(w, r, p, rules, func(o *kv.Object) (api.ACLBindingRule, bool) {
		return acl.BindingRuleIn(o), true
	})
}

// BindingRule creates, reads, updates and deletes a binding rule. Existing tokens keep what it granted.
func (e *Endpoints) BindingRule(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	p.Rest = strings.ToLower(p.Rest)
	was, exists := acl.BindingRule(c, p.Rest)
	switch {
	case r.Method == http.MethodDelete:
		return e.deleteByID(w, r, p, c, "binding rule", acl.RulePrefix)
	case restores(r) && !isID(p.Rest):
		return errRestoredID
	case !exists && (p.Rest != "" || r.Method == http.MethodGet) && !restores(r):
		return notFound("binding rule")
	case r.Method == http.MethodGet:
		return request.WriteJSON(w, was, p.Pretty)
	}
	var req struct {
		api.ACLBindingRule
		clusterWide
	}
	if err := request.ReadJSON(w, r, &req); err != nil {
		return err
	}
	rule := req.ACLBindingRule
	rule.AuthMethod, rule.CreateIndex, rule.ModifyIndex = cmp.Or(rule.AuthMethod, was.AuthMethod), 0, 0
	definition, found := acl.AuthMethod(c, rule.AuthMethod)
	switch {
	case rule.ID != "" && !strings.EqualFold(rule.ID, p.Rest):
		return request.BadRequest("Invalid Binding Rule: omit its ID, or use the ID in the path")
	case exists && rule.AuthMethod != was.AuthMethod:
		return request.BadRequest("Invalid Binding Rule: its AuthMethod cannot be changed: create another rule")
	case !found:
		return request.BadRequest("Invalid Binding Rule: cannot find auth method with name %q", rule.AuthMethod)
	}
	method, err := e.authMethods.Get(&definition)
	if err == nil {
		err = method.CheckRule(r.Context(), &rule)
	}
	if err != nil {
		return request.BadRequest("Invalid Binding Rule: %v", err)
	}
	rule.ClaimTime, err = claimAfter(r, c, was.ClaimTime)
	if err != nil {
		return err
	}
	rule.ID = cmp.Or(p.Rest, request.NewID(r.Context()))
	authz.AuditDetail(r.Context(), "rule", rule.ID)
	authz.AuditDetail(r.Context(), "auth_method", rule.AuthMethod)
	authz.AuditDetail(r.Context(), "binds", strings.TrimSpace(string(rule.BindType)+" "+rule.BindName+" "+rule.BindVars.Name))
	op, err := objectOf(rule.AuthMethod, acl.RulePrefix+rule.ID, "", rule, "", was.ModifyIndex)
	if err == nil {
		err = e.changeACL(r.Context(), "", op)
	}
	if err != nil {
		return err
	}
	o := e.written(r.Context(), acl.RulePrefix+rule.ID)
	rule.CreateIndex, rule.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return request.WriteJSON(w, rule, p.Pretty)
}
