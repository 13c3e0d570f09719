// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"strings"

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

// An Unfederated is a key that expects a link to other datacenters which the engine does not create.
type Unfederated struct {
	Key, Why, Next string
}

// Unfederated returns such keys of a server, apart from those that c already has.
func (s *Source) Unfederated(c *Config) (all []Unfederated) {
	if c.Client != nil {
		return nil
	}
	values := map[string]string{}
	for _, k := range s.keys {
		values[currentName(k.Name)] = k.value
	}
	for _, key := range []string{"primary_datacenter", "acl_datacenter"} {
		if primary := values[key]; c.Access.ACLs && primary != "" && !strings.EqualFold(primary, c.Datacenter) {
			all = append(all, Unfederated{key, notReplicated, "Create the tokens and policies in this datacenter, and set the key to its name"})
		}
	}
	if strings.Trim(values["primary_gateways"], "[]") != "" {
		all = append(all, Unfederated{"primary_gateways", noMesh, "Replace the key with retry_join_wan"})
	}
	if c.WAN != nil && values["translate_wan_addrs"] == "true" {
		all = append(all, Unfederated{"translate_wan_addrs", notTranslated, "Register addresses that all datacenters can reach, and remove the key"})
	}
	return all
}
