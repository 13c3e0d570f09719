// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authz

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Author returns the sender of an authorized request. The node is empty unless a client node has relayed the request.
func Author(ctx context.Context) kv.Author {
	a := contract.RequesterOf(ctx)
	origin := request.OriginOf(ctx)
	if origin != nil {
		a.Node = origin.Node
	}
	if address := hostOf(ctx, origin).Addr(); address.IsValid() {
		a.Address = address
	}
	if c, _ := ctx.Value(callerKey{}).(*caller); c != nil {
		if id := c.decided.Load(); id != nil {
			a.Accessor, a.Description = id.Accessor, id.Description
		}
	}
	return a
}
