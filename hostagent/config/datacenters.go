// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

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

// Unfederated returns such keys of a server.
func (s *Source) Unfederated(c *Config) (all []Unfederated) {
	if c.Client != nil {
		return nil
	}
	values := map[string]string{}
	for _, k := range s.keys {
		values[currentName(k.Name)] = k.value
	}
	for _, key := range []string{"retry_join_wan", "start_join_wan"} {
		if strings.Trim(values[key], "[]") != "" && len(c.Datacenters) == 0 {
			all = append(all, Unfederated{key, "requests for other datacenters fail", "Add a block other_datacenters for each of them, or remove the key"})
		}
	}
	if primary := values["primary_datacenter"]; c.Access.ACLs && primary != "" && !strings.EqualFold(primary, c.Datacenter) {
		all = append(all, Unfederated{"primary_datacenter", notReplicated, "Create the tokens and policies in this datacenter, and remove the key"})
	}
	return all
}
