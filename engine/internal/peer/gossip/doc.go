// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package gossip has the nodes of a cluster know each other: who is there, who left, who failed, and
// what happened. It is hashicorp/serf over connections that somebody else makes.
//
// Nobody's vote depends on it. Who is a server of the cluster is in raft's configuration; what is heard here is for
// people, for clients that look for a server, and for the catalog.
//
// # Connections
//
// serf wants packets and streams. Both are connections of the cluster's own port, which have proved who is at the other end
// before anything of gossip is read: there is no port of its own, no key to hand out, and no datagram that anybody could have
// sent. The first byte says what a connection is for:
//
//	'p'  packets of whoever made it: length (2, LE), payload; again and again
//	's'  one exchange of serf's, as it is
//
// A packet that finds no connection waits for one, or is lost, as packets are. An address that does not answer is left alone for a
// moment, so that a dead node costs no more than a datagram to it.
//
// # On disk
//
// Members that were alive are remembered in one file (memory.go), from which a node that starts again finds the others, whatever
// became of those that its configuration names. It is written behind everybody's back: a disk that hangs delays neither gossip
// nor a leave.
package gossip
