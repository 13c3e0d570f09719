// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// WithName returns the configuration of the same node under another name, such as the one that its directory records. If
// another listed server has that name, the two swap their names.
func (c *Config) WithName(name string) *Config {
	named, spec := *c, *c.Spec
	named.Spec = &spec
	spec.Node = name
	spec.Servers = slices.Clone(c.Servers)
	for i := range spec.Servers {
		switch s := &spec.Servers[i]; s.Name {
		case c.Node:
			s.Name = name
		case name:
			s.Name = c.Node
		}
	}
	if c.NodeID == c.defaultNodeID() {
		named.NodeID = named.defaultNodeID()
	}
	return &named
}

// defaultNodeID returns the ID of the node unless one is configured.
func (c *Config) defaultNodeID() string {
	if c.Client != nil {
		return uuids.Derive(uuids.URL, []byte("holdfast:client:"+c.Node)).String()
	}
	return NodeID(c.Cluster.ID, c.Node)
}
