// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
)

// ServerChanges records the clusters whose plans change their servers, CA or binary. Terraform plans a pool after its cluster and
// in the same process, so the pool can follow in the same apply.
type ServerChanges struct{ clusters sync.Map }

// Add records a planned change. upgrade is the binary that the servers get, or zero.
func (c *ServerChanges) Add(clusterID string, upgrade plan.Build) {
	c.clusters.Store(clusterID, upgrade)
}

// Of returns what Add has recorded for a cluster.
func (c *ServerChanges) Of(clusterID string) (upgrade plan.Build, changes bool) {
	v, changes := c.clusters.Load(clusterID)
	upgrade, _ = v.(plan.Build)
	return upgrade, changes
}
