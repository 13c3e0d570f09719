// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/remotedc"
)

// datacenters copies the blocks of other_datacenters, and refuses those that an engine cannot start with.
func (f *File) datacenters(c *Config) error {
	var others []remotedc.Datacenter
	for _, d := range f.OtherDatacenters {
		others = append(others, remotedc.Datacenter{Name: d.Name, Addresses: d.Addresses, TLS: d.CAFile+d.CertFile+d.KeyFile != ""})
	}
	if faults := remotedc.Check(cmp.Or(f.Datacenter, "dc1"), others); len(faults) > 0 {
		return refuse("other_datacenters."+faults[0].Key, faults[0].Value, faults[0].Why, faults[0].Next)
	}
	c.Datacenters = f.OtherDatacenters
	return nil
}
