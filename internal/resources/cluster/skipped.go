// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/instances"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
)

// keepPlanned gives the nodes that a successful apply has skipped the values of its plan, m. Terraform rejects any other result.
// The next refresh shows their real state.
func (v *observation) keepPlanned(w *run.Apply, m *model.Cluster) {
	for name := range w.Skipped() {
		last := v.effective[name]
		promised := effective.Planned(w.Want, name, last, v.specs[name])
		promised.AgentVersion = last.AgentVersion
		promised.Stores = last.Stores
		promised.SideDisk = last.SideDisk
		v.effective[name] = promised
		if !slices.Contains(v.ready, name) {
			v.ready = append(v.ready, name)
		}
		endpoint, _ := m.Endpoints.Elements()[name].(types.String)
		if !endpoint.IsUnknown() || v.endpoints[name] == "" {
			v.endpoints[name] = endpoint.ValueString()
		}
		if instance, ok := m.Instances.Elements()[name]; ok && !instance.IsUnknown() {
			v.instances[name] = instance
		} else if ok && v.instances[name] == nil {
			v.instances[name] = types.ObjectNull(instances.Type.AttrTypes)
		}
	}
	slices.Sort(v.ready)
}

// stillRequested returns the state after a failed apply that has skipped nodes. No refresh can observe what those nodes lack, so
// the state keeps the previous configuration, and the next plan requests the change again. What the platform records is exempt.
func stillRequested(was, m model.Cluster) model.Cluster {
	was.Nodes = m.Nodes
	was.GCE = m.GCE
	was.DeletionProtection = m.DeletionProtection
	was.Timeouts = m.Timeouts
	return was
}
