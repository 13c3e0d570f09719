// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package admission decides which requests a node accepts, so that no client can exhaust it or starve the others.
// docs/reference/limits.md describes the limits for users.
//
//	connection  package frontend counts it, and records its decision in a Conn
//	request     Controller.Handler: request rates, blocking queries, memory for bodies
//	write       Controller.Write: each client's share of the writes in flight
//	command     Quota, on the leader: the size of the data
//
// Requests pass the same steps whether they come from an application, a client node or another datacenter. Every
// decision is made before the raft log, so servers with different limits still have identical data.
package admission
