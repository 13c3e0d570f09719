// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// restoreEffects holds what decides the effects of a restore on tokens and locks.
type restoreEffects struct {
	replacesACLs    bool
	snapshotHasACLs bool
	aclEnabled      string // the cluster's setting; empty if it cannot be read
	oldLevel        bool   // a restored partition is below level 6
}

// inspect tolerates failed queries: they need operator:read, which a restore does not.
func (o *snapshotRestore) inspect(ctx context.Context, c *api.Client, m *node.ArchiveMeta) restoreEffects {
	var e restoreEffects
	if s, err := c.Settings(ctx); err == nil {
		e.aclEnabled = s.Settings[kv.SettingACL]
	}
	for _, p := range m.Partitions {
		e.snapshotHasACLs = e.snapshotHasACLs || p.ACLRows > 0
		if o.Partition != "" && o.Partition != p.Name {
			continue
		}
		if p.Name == node.PartitionName(0) {
			e.replacesACLs = !o.keepACLs
		}
		if l, err := c.Level(ctx, p.Name); err == nil && l.Level < kv.OpExpireDelay.Level() {
			e.oldLevel = true
		}
	}
	return e
}

func (e restoreEffects) describe() []string {
	acls := "ACLs: the cluster keeps its tokens, policies and roles."
	switch {
	case e.replacesACLs && e.snapshotHasACLs:
		acls = "ACLs: the snapshot's tokens, policies and roles replace the cluster's. Tokens deleted since it was saved work again."
	case e.replacesACLs:
		acls = "ACLs: the snapshot has no tokens, policies or roles. Any that the cluster has are deleted."
	}
	lines := []string{acls, "Locks: the snapshot's sessions and locks replace the cluster's. A lock that its holder loses is subject to its lock delay."}
	if e.replacesACLs && e.aclEnabled != "false" {
		lines = append(lines, "Warning: without -keep-acls, your token stops working unless it is in the snapshot. To regain access, see `holdfast acl bootstrap -help`.")
	}
	switch {
	case e.snapshotHasACLs && e.aclEnabled == "false":
		lines = append(lines, "Warning: the snapshot has ACL data, but ACLs are disabled in this cluster: every client can read and write the restored keys. See `holdfast acl enable -help`.")
	case e.snapshotHasACLs && e.aclEnabled == "":
		lines = append(lines, "Warning: the cluster's ACL settings could not be read. A restore does not enable ACLs.")
	}
	if e.oldLevel {
		lines = append(lines, "Warning: below level 6, LockIndex can decrease and an earlier holder regains its lock immediately; servers that are not upgraded skip lock delays and can reopen ACL bootstrap. See `holdfast operator level -help`.")
	}
	return lines
}
