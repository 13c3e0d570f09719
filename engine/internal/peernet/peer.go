// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import "strings"

// A Peer is a server of a partition as others call it.
//
// Its ID is what the cluster's configuration counts: the store that remembers
// what the server promised. A store that began its log with the cluster has
// the node's name as ID; one that joined later has the name and a word of its
// own, "b.7c1e90d2". No node name has a dot. A call names the ID that it is for, and
// whoever else is at the address refuses it: a blank store in an old one's place would
// vote, and have forgotten what the old one acknowledged.
type Peer struct {
	ID, Addr string
}

// NodeOf is the name of the node that a server ID belongs to.
func NodeOf(id string) string {
	name, _, _ := strings.Cut(id, ".")
	return name
}
