// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package damage keeps track of a partition's corrupt files, decides how each is repaired, and keeps them as evidence.
// Package repair acts on its decisions.
//
// On disk, in a store:
//
//	corrupt/TIME-PARTITION/       corrupt files, or a partition's whole directory; only an operator deletes them
//	raft/PARTITION/corrupt.json   the partition's directory must be set aside before the server starts again
package damage
