// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"

// A Peer is the ID and address of a server of a partition.
//
// The ID identifies a store, because the store remembers the server's votes and acknowledgements. A store that bootstrapped
// the cluster has the node's name as its ID. One that joined later adds a suffix, as in "b.7c1e90d2"; no node name ends like
// that. Every connection names the ID that it expects, and any other server at the address refuses it. Otherwise an empty
// store could vote in place of an old one, without the entries that the old one acknowledged.
type Peer struct {
	ID, Addr string
}

// NodeOf returns the name of the node that a server ID belongs to.
func NodeOf(id string) string { return nodename.OfServer(id) }
