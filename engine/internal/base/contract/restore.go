// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package contract

// RestoreOptions select what to restore.
type RestoreOptions struct {
	Partition string // the only one to restore; empty for all in the archive
	// OtherCluster allows an archive from another cluster.
	OtherCluster bool
	// OnlyEmpty refuses the restore if the cluster holds keys.
	OnlyEmpty bool
	// KeepACLs keeps the cluster's tokens, policies and roles instead of restoring the archive's.
	KeepACLs bool
}
