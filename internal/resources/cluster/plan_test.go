// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
)

// asWanted returns the state of d's nodes after a successful apply.
func asWanted(d spec.Cluster) map[string]effective.Node {
	all := map[string]effective.Node{}
	for _, name := range d.Names() {
		now := effective.Node{Agent: effective.AgentRunning, AgentVersion: types.StringValue("1")}
		m := clustertest.Machines(d)[name]
		for _, s := range m.Stores {
			now.Stores = append(now.Stores, effective.Store{Path: s.Path})
		}
		now.SideDisk = &effective.Store{Path: m.SideDisk.Path}
		all[name] = effective.Planned(d, name, now, clustertest.Specs(d)[name])
	}
	return all
}
