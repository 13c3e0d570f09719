// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// asWanted returns the state of d's nodes after a successful apply.
func asWanted(d spec.Cluster) map[string]effectiveNode {
	all := map[string]effectiveNode{}
	for _, name := range d.Names() {
		now := effectiveNode{Agent: agentRunning, AgentVersion: types.StringValue("1")}
		m := clustertest.Machines(d)[name]
		for _, s := range m.Stores {
			now.Stores = append(now.Stores, onDisk(s.Path, s.Device, 1))
		}
		now.SideDisk = new(onDisk(m.SideDisk.Path, m.SideDisk.Device, 1))
		all[name] = planned(d, name, now, clustertest.Specs(d)[name])
	}
	return all
}
