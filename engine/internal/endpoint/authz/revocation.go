// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"
	"errors"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// ExpireToken makes the next check of the request's token as recent as the servers' state.
func (g *Guard) ExpireToken(r *http.Request) {
	g.Access.Expire(request.SecretOf(r))
}

// watchKey identifies requests that remain authorized under the same condition.
type watchKey struct {
	secret  string
	mode    acl.Mode      // under which the request was authorized
	request *http.Request // nil if the token only has to exist
}

// onlyDenied drops other errors: an outage is not a revocation.
func onlyDenied(err error) error {
	if !request.Denied(err) {
		return nil
	}
	return err
}

// ErrModeChanged ends the wait of a request that must be authorized again.
var ErrModeChanged = errors.New("the ACL settings changed")

// ModeOf returns the ACL settings under which a request was last authorized.
func ModeOf(ctx context.Context) acl.Mode {
	c, _ := ctx.Value(callerKey{}).(*caller)
	if c == nil {
		return acl.Mode{}
	}
	return c.decided.Load().Mode()
}

// AfterRevocation calls revoke once the token of a request is deleted or has expired. It also calls revoke, with
// ErrModeChanged, if the settings that determine how the token's rules are evaluated change.
func (g *Guard) AfterRevocation(ctx context.Context, revoke func(error)) (stop func()) {
	c, _ := ctx.Value(callerKey{}).(*caller)
	if c == nil || c.secret == "" && c.decided.Load() == nil {
		return func() {}
	}
	key := watchKey{secret: c.secret, mode: c.decided.Load().Mode()}
	return g.revocations.Watch(key, func(ctx context.Context) error {
		if on, _ := g.Access.On(); !on {
			return nil
		}
		id, err := g.Access.Who(ctx, key.secret)
		if err == nil && id.Mode() != key.mode {
			return ErrModeChanged
		}
		return onlyDenied(err)
	}, revoke)
}

// WhileAuthorized returns a context that is canceled once authorize denies the request. Its cause is that error.
func (g *Guard) WhileAuthorized(r *http.Request, authorize func(context.Context) error) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(r.Context())
	stop := g.revocations.Watch(watchKey{request: r}, func(context.Context) error { return onlyDenied(authorize(ctx)) }, cancel)
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// Revoked returns the denial that canceled a context, or nil.
func Revoked(ctx context.Context) error {
	return onlyDenied(context.Cause(ctx))
}
