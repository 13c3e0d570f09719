// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package gossip tracks which nodes of a cluster are alive, have left or have failed, and broadcasts user events. It
// runs hashicorp/serf over connections that the caller provides.
//
// Consensus does not depend on gossip: raft's configuration defines the servers. Gossip informs operators, the catalog,
// and client nodes that are looking for a server.
//
// # Connections
//
// Serf needs packets and streams. Both use connections to the server port, which are authenticated before any gossip is
// read. Gossip therefore needs no separate port or key, and accepts no unauthenticated datagrams. The first byte of a
// connection selects its type:
//
//	'p'  a sequence of packets from the dialer: length (2 bytes, little-endian), payload
//	's'  one serf stream, unmodified
//	'c'  a request to connect to the dialer, which doubts that others can (callback.go)
//	'n'  that connection, on which nothing follows
//
// A packet is queued while its connection is being established, and may be dropped like a datagram. After a failure,
// packets to that address are dropped briefly, so that a dead node costs little.
//
// Probes and broadcasts go to random members, so a large pool would rarely use a connection twice. The first packet connection
// to a node therefore yields a key (grant.go), and later packets are encrypted datagrams if those arrive (datagrams.go). Two client
// nodes need no such connection, because they derive that key from one that the servers distribute (fleetkey.go, derive.go).
//
// # Trust
//
// Gossip is relayed, so a connection does not authenticate what it carries. With Config.Trust, a pool asks a node directly before it
// publishes a change of that node (confirm.go), and delivers only the events that a server has signed (seal.go).
//
// # Persistence
//
// Live members are saved in a file (memory.go), so that a restarted node finds the cluster even if its configured
// addresses are gone. The file is written in the background: a hung disk delays neither gossip nor a leave.
package gossip
