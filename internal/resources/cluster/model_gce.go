// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
)

// cloudOf reconstructs the "gce" attribute from existing machines for an import. It holds the values that the nodes
// share, and omits defaults.
func cloudOf(project string, m gce.Machines) config.GCE {
	o := config.GCE{
		Project: project, Network: nonDefault(strings.TrimPrefix(m.Network, "projects/"+project+"/global/networks/"), ""), Image: cmp.Or(m.Image, config.Image), BootDiskType: nonDefault(m.BootDisk, ""),
		ServiceAccount: nonDefault(m.ServiceAccount, ""), Scopes: m.Scopes, Labels: m.Labels, Tags: m.Tags, External: m.External,
		User: cmp.Or(m.User, config.User), OSLogin: nonDefault(m.OSLogin, false), SSHRanges: m.SSHRanges, ByServiceAccount: m.ByServiceAccount,
		ClientRanges: m.Clients.Ranges, ClientTags: m.Clients.Tags, DNSRanges: m.DNS.Ranges, DNSTags: m.DNS.Tags,
		DatacenterRanges: m.Datacenters.Ranges, DatacenterTags: m.Datacenters.Tags,
	}
	o.BlockProjectKeys = m.BlockProjectKeys
	o.ManageFirewall = nonDefault(!m.UnmanagedFirewall, true)
	if len(o.Labels) == 0 {
		o.Labels = nil // null, not an explicitly empty map
	}
	if len(o.Tags) == 0 {
		o.Tags = nil
	}
	types := map[string]string{}
	for name, n := range m.Nodes {
		types[name] = n.MachineType
	}
	o.MachineType = nonDefault(plan.MostCommon(types), "")
	return o
}
