// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"bytes"
	"context"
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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	maxLoginBody = 64 << 10
	maxLoginMeta = 4 << 10
)

// Login exchanges a bearer token for an ACL token with what the method's binding rules grant.
func (e *Endpoints) Login(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	ctx := authz.WithIdentity(r.Context(), acl.Manager("login"))
	c, err := e.state(ctx)
	if err != nil {
		return err
	}
	body, err := request.ReadBody(w, r, maxLoginBody)
	if err != nil {
		return err
	}
	var req api.ACLLogin
	if err := cpugate.Decode(r.Context(), len(body), func() error { return request.DecodeRequest(body, &req) }); err != nil {
		return err
	}
	t := api.ACLToken{AccessorID: request.NewID(ctx), SecretID: relay.Secret(ctx), AuthMethod: req.AuthMethod, Description: "token created via login"}
	if len(req.Meta) > 0 {
		meta, _ := json.Marshal(req.Meta) // strings only
		if len(meta) > maxLoginMeta {
			return request.BadRequest("Meta has %d bytes, the limit is %d", len(meta), maxLoginMeta)
		}
		t.Description += ": " + string(meta)
	}
	authz.AuditDetail(ctx, "auth_method", req.AuthMethod)
	definition, ok := acl.AuthMethod(c, req.AuthMethod)
	if !ok {
		return fmt.Errorf("%w: auth method %q not found", acl.ErrUnknown, req.AuthMethod)
	}
	method, err := e.authMethods.Get(&definition)
	if err != nil {
		return err
	}
	identity, err := method.VerifyFor(ctx, e.guard.Client(r.Context()).Group(), req.BearerToken)
	if errors.Is(err, login.ErrQueued) && ctx.Err() == nil {
		admission.Record(w, loginsQueued)
	}
	if err != nil {
		return loginError(err)
	}
	authz.AuditDetail(ctx, "subject", identity.Subject)
	if c, err = e.state(ctx); err != nil { // verifying may have taken seconds
		return err
	}
	if now, _ := acl.AuthMethod(c, req.AuthMethod); !bytes.Equal(now.Config, definition.Config) {
		return request.ErrChanged
	}
	bindings, err := identity.Bind(ctx, acl.BindingRules(c, req.AuthMethod))
	if err != nil {
		return loginError(err)
	}
	if !e.grant(c, &t, bindings) {
		return fmt.Errorf("%w: no binding rule of auth method %q grants this identity a service, a node, a templated policy, or an existing role or policy (subject %.200q)",
			acl.ErrDenied, req.AuthMethod, identity.Subject)
	}
	if t.TemplatedPolicies, err = resolveTemplates(t.TemplatedPolicies); err != nil {
		return err
	}
	t.CreateTime, t.Local = time.Now().UTC(), definition.TokenLocality != "global"
	if method.TokenTTL > 0 {
		t.ExpirationTime = new(t.CreateTime.Add(method.TokenTTL))
	}
	return e.writeToken(w, r.WithContext(ctx), p, c, &t, 0, acl.HashSecret(t.SecretID))
}

func loginError(err error) error {
	if errors.Is(err, login.ErrRejected) {
		return fmt.Errorf("%w: %w", acl.ErrDenied, err)
	}
	return fmt.Errorf("the auth method could not verify the bearer token: %w", err)
}

// grant adds bindings to a token, and reports whether it has any.
func (e *Endpoints) grant(c kv.Catalog, t *api.ACLToken, bindings []login.Binding) bool {
	for _, b := range bindings {
		switch b.Type {
		case api.BindService:
			t.ServiceIdentities = append(t.ServiceIdentities, api.ACLServiceIdentity{ServiceName: b.Name})
		case api.BindNode:
			t.NodeIdentities = append(t.NodeIdentities, api.ACLNodeIdentity{NodeName: b.Name, Datacenter: e.node.Datacenter})
		case api.BindTemplatedPolicy:
			t.TemplatedPolicies = append(t.TemplatedPolicies, b.TemplatedPolicy())
		case api.BindRole:
			if link, ok := acl.RoleLink(c, "", b.Name); ok {
				t.Roles = append(t.Roles, link)
			}
		case api.BindPolicy:
			if link, ok := acl.PolicyLink(c, "", b.Name); ok {
				t.Policies = append(t.Policies, link)
			}
		}
	}
	return len(t.ServiceIdentities)+len(t.NodeIdentities)+len(t.Roles)+len(t.Policies)+len(t.TemplatedPolicies) > 0
}

// Logout deletes the request's own token, if it comes from a login.
func (e *Endpoints) Logout(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	ctx := authz.WithIdentity(r.Context(), acl.Manager("logout"))
	c, err := e.state(ctx)
	if err != nil {
		return err
	}
	t, ok := acl.TokenOf(c, acl.AliasOf(request.SecretOf(r)))
	switch {
	case !ok && relay.Retried(ctx): // the earlier attempt deleted it
		relay.SetFinal(ctx, true)
		return request.WriteJSON(w, true, p.Pretty)
	case !ok, hasExpired(&t):
		return acl.ErrUnknown
	case t.AuthMethod == "":
		return fmt.Errorf("%w: the token was not created by a login", acl.ErrDenied)
	}
	return e.deleteACL(w, r.WithContext(ctx), p, kv.ACL.Delete(acl.TokenPrefix+t.AccessorID))
}

// auditIdentities adds the service and node identities of a token or role to the audit line.
func auditIdentities(ctx context.Context, services []api.ACLServiceIdentity, nodes []api.ACLNodeIdentity) {
	var serviceNames, nodeNames []string
	for _, s := range services {
		serviceNames = append(serviceNames, s.ServiceName)
	}
	for _, n := range nodes {
		nodeNames = append(nodeNames, n.NodeName)
	}
	authz.AuditDetail(ctx, "service_identities", strings.Join(serviceNames, ","))
	authz.AuditDetail(ctx, "node_identities", strings.Join(nodeNames, ","))
}

var loginsQueued = &budget.Refusal{
	Limit: "logins", Why: "a login waited too long for the earlier ones of its client",
	Next: "Check that the identity provider responds quickly, and send fewer logins concurrently",
}
