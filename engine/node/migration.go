// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
)

// newMigration returns the migration gate for the replica of the default partition.
func (n *Node) newMigration(r feature.Replica) *importer.Gate {
	return importer.New(r, importer.Options{ClusterID: n.cfg.ClusterID, Datacenter: n.cfg.datacenter(), OtherPartitions: n.partitionNames()[1:], Usage: n.quota.Usage})
}

// Migration serves holdfast migrate through the HTTP API. The type is internal, so other modules cannot use it.
func (n *Node) Migration() *importer.Gate { return n.migration }

// closed returns an error while a setup or a migration keeps the cluster closed to clients.
func (n *Node) closed() error { return cmp.Or(n.gate.Err(), n.migration.Err()) }
