// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import "github.com/holdfastdb/terraform-provider-holdfast/engine/kv"

// replicatedCatalog is set in every version of the replicated catalog, so that it is newer than any version of the
// stand-in catalog (see CatalogVersion).
const replicatedCatalog = 1 << 63

// CatalogVersion returns the cache version for a value that depends on the result of a query. The query's index alone is
// ambiguous. At format levels without a replicated catalog, a server reads a stand-in catalog, and the replicated catalog
// later reuses the same indexes.
func CatalogVersion(c kv.Catalog, q kv.Query) uint64 {
	if c.Level() < kv.OpCatalog.Level() {
		return c.Index(q)
	}
	return c.Index(q) | replicatedCatalog
}
