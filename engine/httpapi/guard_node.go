// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// nodeAuthorizer is the Access of a server, which checks the tokens that client nodes send with their own writes.
type nodeAuthorizer interface {
	AuthorizeNode(ctx context.Context, node, secret string, catalog kv.Catalog, ops []kv.TxnOp) error
}

// mayWriteAsNode checks the token of a client node's own transaction. It passes for any other sender.
func (g *guard) mayWriteAsNode(ctx context.Context, state kv.Catalog, ops []kv.TxnOp) error {
	origin := originOf(ctx)
	if origin == nil || !origin.Own {
		return nil
	}
	nodes, ok := g.access.(nodeAuthorizer)
	if !ok {
		return acl.ErrDenied
	}
	return nodes.AuthorizeNode(ctx, origin.Node, secretIn(ctx), state, ops)
}

// secretIn returns the token of the request that a context belongs to.
func secretIn(ctx context.Context) string {
	if c, _ := ctx.Value(callerKey{}).(*caller); c != nil {
		return c.secret
	}
	return ""
}

// syncToken returns the token with which this node writes a client's change to the catalog.
func (h *handler) syncToken(ctx context.Context, id *acl.Identity) string {
	secret := secretIn(ctx)
	if h.relay != nil && id != nil && id.Accessor == acl.OwnerName { // the servers do not know a client node's owner
		return ""
	}
	if !acl.WellFormed(secret) { // only while ACLs are disabled
		return ""
	}
	return secret
}
