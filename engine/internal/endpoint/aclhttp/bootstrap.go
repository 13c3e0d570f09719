// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

var errBootstrapRestricted = fmt.Errorf("%w: ACL bootstrap requires a server's owner token, because %s is true: "+
	"run holdfast acl bootstrap as root on a server, or add a holdfast_acl_token with the policy global-management", acl.ErrDenied, settings.RestrictBootstrap)

var errResetRestricted = fmt.Errorf("%w: ACL bootstrap after a reset requires this server's owner token or its agent recovery token, because %s is true: "+
	"run holdfast acl bootstrap as root on this server, or send the acl.tokens.agent_recovery of its configuration", acl.ErrDenied, settings.RestrictBootstrap)

// Bootstrap creates the first management token, if the cluster's settings allow the client to do so.
func (e *Endpoints) Bootstrap(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if on, _ := e.guard.Access.On(); !on { // first, because the settings that enable ACLs may also restrict the bootstrap
		return authz.ErrACLsOff
	}
	if !e.guard.Setup.IsOwner(request.SecretOf(r)) {
		s, err := e.guard.Setup.Setup(r.Context())
		if err != nil {
			return err
		}
		if s.ACLBootstrapRestricted {
			return errBootstrapRestricted
		}
	}
	return e.bootstrap(w, r, p)
}

// bootstrap creates the first management token. To bootstrap again, an operator must write the reset index from the
// error message to a file on the node.
func (e *Endpoints) bootstrap(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	ctx := authz.WithIdentity(r.Context(), acl.Manager("bootstrap"))
	c, err := e.state(ctx)
	if err != nil {
		return err
	}
	var req struct{ BootstrapSecret string }
	if err := request.ReadOptional(w, r, &req); err != nil {
		return err
	}
	was, _ := c.Object(kv.ACL, kv.BootstrapName)
	reset, done := acl.BootstrapResetIndex(c)
	if !done && e.guard.Restrictions.ACL.InitialManagementToken != "" { // the server is about to create it
		return fmt.Errorf("%w: ACL bootstrap no longer allowed: acl.tokens.initial_management is configured", acl.ErrDenied)
	}
	again, forget := e.guard.Access.Again()
	_, _, repeated := tokenAt(c, request.NewID(ctx)) // an earlier attempt of this request created it
	if done && !repeated && again != reset {
		return fmt.Errorf("%w: ACL bootstrap no longer allowed (reset index: %d)", acl.ErrDenied, reset)
	}
	if done && !repeated && restrictsBootstrap(c) && !e.administersNode(request.SecretOf(r)) {
		return errResetRestricted
	}
	t := api.ACLToken{
		AccessorID: request.NewID(r.Context()), SecretID: relay.Secret(ctx), Description: "Bootstrap Token (Global Management)",
		Policies: []api.ACLLink{{ID: acl.ManagementID, Name: acl.ManagementName}}, CreateTime: time.Now().UTC(),
	}
	if req.BootstrapSecret != "" {
		if t.SecretID, err = parseUUID("BootstrapSecret", req.BootstrapSecret); err != nil {
			return err
		}
	}
	authz.AuditDetail(ctx, "accessor", t.AccessorID)
	marker, err := object("", kv.BootstrapName, "", map[string]any{"Time": t.CreateTime}, was.ModifyIndex)
	if err != nil {
		return err
	}
	token, err := tokenOp(c, &t, acl.HashSecret(t.SecretID), 0)
	if err == nil && !repeated {
		err = e.changeACL(ctx, "the secret is in use by another token", marker, token)
	}
	if err == nil && request.OriginOf(ctx) != nil {
		err = firstToken(ctx, &t, e.written(ctx, acl.TokenPrefix+t.AccessorID))
	}
	if err != nil {
		return err
	}
	forget()
	return request.WriteJSON(w, struct {
		ID string
		api.ACLToken
	}{t.SecretID, t}, p.Pretty)
}

func restrictsBootstrap(c kv.Catalog) bool {
	stored := c.Settings()
	return stored.Enabled(settings.RestrictBootstrap) && stored.Set[settings.ACLDefault] == "deny"
}

// administersNode reports whether a secret is one that only this machine's administrator can have. A server without a host agent
// has no owner token, so the recovery token in its configuration counts too. One from the API proves only agent:write.
func (e *Endpoints) administersNode(secret string) bool {
	return e.guard.Setup.IsOwner(secret) || acl.IsConfiguredRecovery(&e.guard.Restrictions.ACL, secret)
}

// closeBootstrap returns the operation that writes the bootstrap record, if that is missing and managed reports true.
//
// A write that creates, changes or deletes a management token also writes that record, so that ACL bootstrap stays closed
// when the token is deleted or expires. The record is an ordinary operation of the same command, which servers of all
// versions apply alike.
func closeBootstrap(c kv.Catalog, managed func() bool) []kv.TxnOp {
	if _, closed := c.Object(kv.ACL, kv.BootstrapName); closed || !managed() {
		return nil
	}
	return []kv.TxnOp{kv.ACL.Set(&kv.Object{Name: kv.BootstrapName, JSON: []byte("{}")})}
}

// closeBootstrapForToken is closeBootstrap for the versions of a token before and after a write.
func closeBootstrapForToken(c kv.Catalog, versions ...*api.ACLToken) []kv.TxnOp {
	return closeBootstrap(c, func() bool {
		return slices.ContainsFunc(versions, func(t *api.ACLToken) bool { return acl.Manages(c, t) })
	})
}

// closeBootstrapForRole is closeBootstrap for a role with the policies that it has before or after a write.
func closeBootstrapForRole(c kv.Catalog, id string, policies []api.ACLLink) []kv.TxnOp {
	return closeBootstrap(c, func() bool {
		if !acl.HasManagement(policies) {
			return false
		}
		for o := range c.MayRefer(acl.TokenPrefix, kv.ToRole, id) {
			if hasLink(acl.TokenIn(&o).Roles, id) {
				return true
			}
		}
		return false
	})
}
