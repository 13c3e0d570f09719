// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

// cachingAccess is an Access that caches tokens.
type cachingAccess interface {
	// Expire makes the next use of a token consult the servers.
	Expire(secret string)
}

// expireToken makes the next check of the request's token as recent as the servers' state.
func (h *handler) expireToken(r *http.Request) {
	if cache, ok := h.access.(cachingAccess); ok {
		cache.Expire(secretOf(r))
	}
}

// watchKey identifies requests that remain authorized under the same condition.
type watchKey struct {
	secret  string
	mode    acl.Mode      // under which the request was authorized
	request *http.Request // nil if the token only has to exist
}

// onlyDenied drops other errors: an outage is not a revocation.
func onlyDenied(err error) error {
	if deniedStatus(err) == 0 {
		return nil
	}
	return err
}

// errModeChanged ends the wait of a request that must be authorized again.
var errModeChanged = errors.New("the ACL settings changed")

// afterRevocation calls revoke once the token of a request is deleted or has expired, and with errModeChanged once its
// rules are evaluated under other settings.
func (h *handler) afterRevocation(ctx context.Context, revoke func(error)) (stop func()) {
	c, _ := ctx.Value(callerKey{}).(*caller)
	if c == nil || c.secret == "" && c.decided.Load() == nil {
		return func() {}
	}
	key := watchKey{secret: c.secret, mode: c.decided.Load().Mode()}
	return h.revocations.Watch(key, func(ctx context.Context) error {
		if on, _ := h.access.On(); !on {
			return nil
		}
		id, err := h.access.Who(ctx, key.secret)
		if err == nil && id.Mode() != key.mode {
			return errModeChanged
		}
		return onlyDenied(err)
	}, revoke)
}

// whileAuthorized returns a context that is canceled once authorize denies the request. Its cause is that error.
func (h *handler) whileAuthorized(r *http.Request, authorize func(context.Context) error) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(r.Context())
	stop := h.revocations.Watch(watchKey{request: r}, func(context.Context) error { return onlyDenied(authorize(ctx)) }, cancel)
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// revoked returns the denial that canceled a context, or nil.
func revoked(ctx context.Context) error {
	return onlyDenied(context.Cause(ctx))
}
