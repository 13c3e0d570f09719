// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package rotation distributes a CA to the nodes of a cluster, and replaces the CA and the certificates so that all
// nodes trust each other at all times.
//
// # Order
//
//	1  if no CA exists, one server creates it
//	2  every node receives the newest CA, and every server its key; older CAs remain trusted
//	3  the newest CA issues every node's certificate
//	4  every node retires the older CAs
//	5  if another CA is wanted, one server creates it, and the sequence repeats from 2
//
// Phase 3 starts only after phase 2 is complete on all nodes, and phase 4 only after phase 3. A phase is complete on a
// node when the node reports it and its engine uses the new files (agentapi.PKI.Behind). An unresponsive node could be
// in any state, so nothing beyond phase 2 is done without it.
//
// # Guarantees
//
// Plan depends only on what the nodes report, and Run queries them before each step. An interrupted run can therefore
// be resumed by another, even from a different machine. The CA's key is passed between servers encrypted to the
// recipient, and the caller holds it only in memory. A client node never receives the key and is never the source of a
// CA: a server signs its request. Install follows the same order for certificates of an external CA.
//
// # Limitations
//
// A server's agent issues the server's first certificate from the node's spec, so call Run again after the specs were
// sent. The package does not track client certificates. Those issued by a retired CA must be reissued.
package rotation
