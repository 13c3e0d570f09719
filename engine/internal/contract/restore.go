// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

// RestoreOptions say what to restore.
type RestoreOptions struct {
	Partition string // alone; empty: all that the archive has
	// OtherCluster allows the archive of another cluster.
	OtherCluster bool
	// OnlyEmpty refuses it where the cluster holds keys.
	OnlyEmpty bool
	// KeepACLs keeps the cluster's tokens, policies and roles instead of restoring the archive's.
	KeepACLs bool
}
