// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

// Access resolves tokens to identities. A request's token is resolved once for the route (rights.go), and again
// whenever the request reads or writes data (guard.go), so a blocking query fails if its token is deleted during the
// wait.
type Access interface {
	// On reports whether ACLs are enabled, and whether the default policy is allow.
	On() (on, allows bool)
	// Settled returns once the node knows the ACL settings that were committed before it started. Until then, On
	// reports true if ACLs may be enabled, and Who may return ErrNotReady.
	Settled(ctx context.Context) error
	// Who returns the identity of a secret, or the anonymous identity for an empty secret. It returns acl.ErrUnknown if
	// the token does not exist.
	Who(ctx context.Context, secret string) (*acl.Identity, error)
	// Holder is like Who but takes the hash of the secret (acl.HashSecret).
	Holder(ctx context.Context, hash string) (*acl.Identity, error)
	// Again returns the reset index that an operator wrote to this node's directory to allow another ACL bootstrap, or
	// 0. forget removes the file.
	Again() (number uint64, forget func())
}

// allowAll is the Access of a node without ACL support. It allows everything.
type allowAll struct{}

func (allowAll) Again() (uint64, func())                               { return 0, func() {} }
func (allowAll) Settled(context.Context) error                         { return nil }
func (allowAll) Holder(context.Context, string) (*acl.Identity, error) { return nil, nil } //nolint:nilnil // a nil identity has all permissions
func (allowAll) On() (on, allows bool)                                 { return false, true }
func (allowAll) Who(context.Context, string) (*acl.Identity, error)    { return nil, nil } //nolint:nilnil // a nil identity has all permissions

// caller describes the sender of a request.
type caller struct {
	secret string
	is     *acl.Identity // set for a caller that needs no token
	answer http.Header
	// decided is the identity of secret with which the request was last authorized.
	decided atomic.Pointer[acl.Identity]
}

type callerKey struct{}

// withIdentity returns a context whose caller has the identity id.
func withIdentity(ctx context.Context, id *acl.Identity) context.Context {
	return context.WithValue(ctx, callerKey{}, &caller{is: id})
}

// secretOf returns the token of a request.
func secretOf(r *http.Request) string {
	if strings.Contains(r.URL.RawQuery, "token=") {
		if t := r.URL.Query().Get("token"); t != "" {
			return t
		}
	}
	if t := r.Header.Get("X-Consul-Token"); t != "" {
		return t
	}
	if scheme, t, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(t)
	}
	return ""
}

// startingAccess is an Access that does not know the cluster's ACL settings from the start.
type startingAccess interface {
	// Provisional reports whether On returns the strictest possible settings instead of the actual ones.
	Provisional() bool
	// Uninformed reports whether ACLs could be enabled although the node has no record of it.
	Uninformed() bool
}

// identify attaches the caller to the request's context. It records a token even while ACLs are disabled, because they
// may be enabled before the request finishes.
func (h *handler) identify(w http.ResponseWriter, r *http.Request) *http.Request {
	on, allows := h.access.On()
	secret, o := secretOf(r), originOf(r.Context())
	own := o != nil && o.Own
	if !on && secret == "" && !own {
		return r
	}
	if on && strings.HasPrefix(r.URL.Path, "/v1/") && (h.starting == nil || !h.starting.Provisional()) { // client nodes adopt the header
		w.Header()["X-Consul-Default-Acl-Policy"] = policyNames[allows]
	}
	c := &caller{secret: secret, answer: w.Header()}
	if own {
		c.is = acl.OwnNode(o.Node)
	}
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, c))
}

var policyNames = map[bool][]string{true: {"allow"}, false: {"deny"}}

// identity returns the identity of a request's sender. While ACLs are disabled it returns nil, which has all permissions.
func (h *handler) identity(ctx context.Context) (*acl.Identity, error) {
	return identityOf(ctx, h.access)
}

func identityOf(ctx context.Context, access Access) (*acl.Identity, error) {
	if on, _ := access.On(); !on {
		return nil, nil //nolint:nilnil // a nil identity has all permissions
	}
	c, _ := ctx.Value(callerKey{}).(*caller)
	switch {
	case c == nil:
		return access.Who(ctx, "")
	case c.is != nil:
		return c.is, nil
	}
	id, err := access.Who(ctx, c.secret)
	c.decided.Store(id)
	return id, err
}

// markFiltered marks the response as filtered by ACLs.
func markFiltered(ctx context.Context) {
	if c, _ := ctx.Value(callerKey{}).(*caller); c != nil && c.secret != "" && c.answer != nil {
		c.answer["X-Consul-Results-Filtered-By-Acls"] = yes
	}
}

// check returns an error if the request's sender lacks a permission.
func (h *handler) check(ctx context.Context, r acl.Resource, name string, a acl.Access) error {
	id, err := h.identity(ctx)
	if err != nil {
		return err
	}
	return id.Check(r, name, a)
}

// deniedStatus returns 403 for an ACL denial or an unknown token, and 0 for any other error.
func deniedStatus(err error) int {
	if errors.Is(err, acl.ErrDenied) || errors.Is(err, acl.ErrUnknown) {
		return http.StatusForbidden
	}
	return 0
}
