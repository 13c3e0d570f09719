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

// Access knows who may do what. A request's token is looked up once for the route (rights.go), and again whenever
// the request reads or writes data (guard.go): a token that is deleted while its client waits ends with the wait.
type Access interface {
	// On tells whether anybody is asked who it is, and allows whether everybody may what no rule is about.
	On() (on, allows bool)
	// Settled returns once the node knows what the cluster has decided before it was started. Until then On reports true if ACLs
	// may be enabled, and Who may return ErrNotReady.
	Settled(ctx context.Context) error
	// Who is the identity of a secret, the anonymous one for none. acl.ErrUnknown: there is no such token.
	Who(ctx context.Context, secret string) (*acl.Identity, error)
	// Holder is the identity of a secret whose hash is given (acl.HashSecret).
	Holder(ctx context.Context, hash string) (*acl.Identity, error)
	// Again is the number that somebody wrote into this node's directory to have a first token made once more, 0 where nobody did. forget
	// removes it.
	Again() (number uint64, forget func())
}

// everybody is the Access of a node that knows none.
type everybody struct{}

func (everybody) Again() (uint64, func())                               { return 0, func() {} }
func (everybody) Settled(context.Context) error                         { return nil }
func (everybody) Holder(context.Context, string) (*acl.Identity, error) { return nil, nil } //nolint:nilnil // likewise
func (everybody) On() (on, allows bool)                                 { return false, true }
func (everybody) Who(context.Context, string) (*acl.Identity, error)    { return nil, nil } //nolint:nilnil // the identity that may everything

// caller is who sent a request, as far as the request says.
type caller struct {
	secret string
	is     *acl.Identity // of who needs no token
	answer http.Header
	// decided is the identity of secret with which the request was last authorized.
	decided atomic.Pointer[acl.Identity]
}

type callerKey struct{}

// as is a context in which id is who asks.
func as(ctx context.Context, id *acl.Identity) context.Context {
	return context.WithValue(ctx, callerKey{}, &caller{is: id})
}

// secretOf is the token that a request has.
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

// identify notes who sent a request. A token is noted also while nobody is asked: everybody may be before the request ends.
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

// who is the identity of a request's sender; nil, who may everything, where nobody is asked.
func (h *handler) who(ctx context.Context) (*acl.Identity, error) { return whoOf(ctx, h.access) }

func whoOf(ctx context.Context, access Access) (*acl.Identity, error) {
	if on, _ := access.On(); !on {
		return nil, nil //nolint:nilnil // the identity that may everything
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

// hide notes that an answer lacks something for want of a right.
func hide(ctx context.Context) {
	if c, _ := ctx.Value(callerKey{}).(*caller); c != nil && c.secret != "" && c.answer != nil {
		c.answer["X-Consul-Results-Filtered-By-Acls"] = yes
	}
}

// check refuses a request whose sender lacks a right.
func (h *handler) check(ctx context.Context, r acl.Resource, name string, a acl.Access) error {
	id, err := h.who(ctx)
	if err != nil {
		return err
	}
	return id.Check(r, name, a)
}

// deniedStatus is the answer to who lacks a right; 0 for another error.
func deniedStatus(err error) int {
	if errors.Is(err, acl.ErrDenied) || errors.Is(err, acl.ErrUnknown) {
		return http.StatusForbidden
	}
	return 0
}
