// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
)

// admitTime limits how long a query waits for the node to learn whether its cluster has ACLs. Resolvers retry after about as long.
const admitTime = 5 * time.Second

// admitsDNS implements dnsserver.Config.Admits for Restrictions.DNSUnlessACLs.
func (f *Frontend) admitsDNS(ctx context.Context, client string) bool {
	ctx, cancel := context.WithTimeout(ctx, admitTime)
	defer cancel()
	access := f.access.Load()
	return access != nil && authz.AdmitPlaintext(ctx, *access, client) == nil
}
