// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import "github.com/holdfastdb/terraform-provider-holdfast/engine/kv"

// replicatedCatalog is set in the versions of a replicated catalog, so that they are newer than those of a stand-in.
const replicatedCatalog = 1 << 63

// CatalogVersion returns the version for a value that depends on the result of a query. The query's index is not enough: until
// the format level has a catalog, a server reads a stand-in, whose indexes the replicated catalog later uses again.
func CatalogVersion(c kv.Catalog, q kv.Query) uint64 {
	if c.Level() < kv.OpCatalog.Level() {
		return c.Index(q)
	}
	return c.Index(q) | replicatedCatalog
}
