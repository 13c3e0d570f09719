// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
)

// right is the permission that a route requires before its handler runs. The zero value denies every request.
type right struct {
	kind     rightKind
	resource acl.Resource
	always   acl.Access  // required for every method; if Unsaid, GET needs Read and the others need Write
	forward  forwardRule // applies instead to a request for another datacenter
}

type rightKind byte

const (
	closed rightKind = iota
	// open requires no permission.
	open
	// ofData leaves the decision to guard.go or the handler, based on the data that the request reads, writes or names
	// in its body.
	ofData
	// ofAll requires a permission on a resource without names, such as operator.
	ofAll
	// ofNode requires a permission on this node's name.
	ofNode
	// ofName requires a permission on the name in the path.
	ofName
	// ofJoinedNode is like ofNode, but open on a node that has neither a cluster nor ACLs of its own.
	ofJoinedNode
)

// The rights that routes require.
var (
	public        = right{kind: open, forward: forwardAll()}
	operatorRight = right{kind: ofAll, resource: acl.Operator, forward: forwardAll(acl.Operator)}
	keyringRight  = right{kind: ofAll, resource: acl.Keyring, forward: forwardAll(acl.Keyring)}
	aclRight      = right{kind: ofAll, resource: acl.ACL, forward: forwardAll(acl.ACL)}
	aclWriteRight = right{kind: ofAll, resource: acl.ACL, always: acl.Write, forward: forwardAll(acl.ACL)}
	agentRight    = right{kind: ofNode, resource: acl.Agent, forward: forwardAll(acl.Agent)}
	joinRight     = right{kind: ofJoinedNode, resource: acl.Agent, forward: forwardAll(acl.Agent)}
	nodeRight     = right{kind: ofNode, resource: acl.Node, forward: forwardAll(acl.Node)}
	eventRight    = right{kind: ofName, resource: acl.Event, forward: forwardNamed(acl.Event)}

	perKey      = perData(forwardKey)
	perTxnOp    = perData(forwardTxn)
	perSession  = perData(forwardAll(acl.Session))
	perEvent    = perData(forwardAll(acl.Event))
	perQuery    = perData(forwardQuery)
	perNode     = perData(forwardAll(acl.Node))
	perEntry    = perData(forwardAll(acl.Service, acl.Node))
	perInstance = perData(forwardNamed(acl.Service, acl.Node)) // of the service in the path

	bootstrapRight = public.controlling()
	loginRight     = public.controlling()
	settingsRight  = operatorRight.controlling()
	setupRight     = perData(forwardACLWrite).controlling()
	restoreRight   = aclWriteRight.controlling()
)

func perData(forward forwardRule) right { return right{kind: ofData, forward: forward} }

// controlling returns the right for a route whose writes can give control of a cluster.
func (needs right) controlling() right {
	needs.forward = forwardControl(needs.forward)
	return needs
}

// access returns the access level that a request needs.
func (needs right) access(r *http.Request) acl.Access {
	switch {
	case needs.always != acl.Unsaid:
		return needs.always
	case r.Method == http.MethodGet:
		return acl.Read
	}
	return acl.Write
}

// servesNodeState reports whether a route needs only the state of the node itself, and so no leader.
func (r *route) servesNodeState() bool {
	return r.traits.Has(trait.Local) && !r.traits.Has(trait.PerDatacenter)
}

// admit rejects a request whose sender lacks the permission that its route requires.
func (h *handler) admit(r *http.Request, route *route, p *params) error {
	needs := route.right
	if err := h.awaitACLs(r, route.await, p); err != nil {
		return err
	}
	if on, _ := h.access.On(); !on {
		return nil
	}
	if r.Method != http.MethodGet && !route.traits.Has(trait.CachedToken) {
		h.expireToken(r)
	}
	switch needs.kind {
	case open:
		return nil
	case ofData: // reject an invalid token early
		_, err := h.identity(r.Context())
		if errors.Is(err, ErrNotReady) && !p.stale && !route.servesNodeState() {
			_, err = h.data.identity(r.Context(), Default) // waits for a leader
		}
		return err
	}
	name := ""
	switch needs.kind {
	case ofJoinedNode:
		if joiner, ok := h.gossiper.(Joiner); ok && joiner.AwaitsJoin() && !h.restrictions.ACL.Enabled {
			return nil
		}
		fallthrough
	case ofNode:
		name = h.backend.Stores().Node
	case ofName:
		name = p.rest
	case closed:
		return acl.ErrDenied
	}
	err := h.check(r.Context(), needs.resource, name, needs.access(r))
	if errors.Is(err, ErrNotReady) && secretOf(r) == "" { // the provider sends the owner token only after a 403
		return fmt.Errorf("%w: the node's owner token is required because %s", acl.ErrDenied, err.Error())
	}
	return err
}
