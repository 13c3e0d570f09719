// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package forward carries reads and writes from any server to the leader of a partition.
//
// A Call is one encoded request. A Link multiplexes the calls for one leader on one connection, and Serve passes them to
// a Handler at the other end. Every attempt gets exactly one Reply, whose Outcome tells the caller whether a retry is
// safe. Window numbers writes, so that the state machine can recognize retries. Lists travel in pages. A probe tests a link.
//
// The package does not know who leads, and does not retry: package replica does.
package forward
