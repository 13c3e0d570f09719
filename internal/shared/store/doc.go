// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package store manages the identity of a store: the cluster, node and store that a directory belongs to.
//
// The store's directory contains:
//
//	holdfast-store.json   the identity; written to a temporary name, synced,
//	                      renamed, and the directory synced
//	holdfast.lock         locked (flock) while an engine has the store open
//
// A server's raft directory holds its vote. A server must never start on a directory that another server wrote, or that
// has lost its raft log: it could vote twice in one term, or lose entries that it acknowledged. [Check] and [Open]
// therefore reject an identity that does not match, report both values, and change nothing. The identity also lists the
// partitions that were bootstrapped, so that a lost log can be distinguished from a new one.
//
// The package does not inspect the contents of a partition's directory.
package store
