// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package peernet connects the nodes of a cluster. All their protocols share the server port: a Mux authenticates
// each connection, reads its preamble, and passes it to the handler for its kind and partition.
//
// Before a handler sees a byte, the Mux has checked the caller's certificate and role, the cluster ID, the server ID that the
// caller expects and, through a Fence, that both logs have the same lineage. The package also has the two encodings
// that the protocols share: checksummed frames and JSON messages.
//
// Two servers that cannot reach each other connect through a third (path.go, tunnel.go). The protocols above do not notice.
// A link that fails in one direction, for new connections or for large packets, counts as broken too (probe.go, fault.go).
package peernet
