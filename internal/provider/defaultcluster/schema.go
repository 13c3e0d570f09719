// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package defaultcluster

import (
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// The attributes that the provider supplies.
const (
	location  = "location"
	clusterID = "cluster_id"
)

// selectors are the attributes with which a configuration selects its own cluster.
var selectors = []string{location, "local", "endpoints"}

// A block is a resource, a data source, an ephemeral resource or an action that can set location.
type block struct {
	kind tftypes.Type
	// supplied has location, and cluster_id if the block has it, as the wrapped server declares them.
	supplied map[string]*tfprotov6.SchemaAttribute
}

// declare returns the schemas that Terraform gets, and the blocks among them. The supplied attributes become optional and computed,
// because Terraform otherwise refuses a value that the configuration lacks.
func declare(typed map[string]*tfprotov6.Schema) (map[string]*tfprotov6.Schema, map[string]*block) {
	declared := maps.Clone(typed)
	blocks := map[string]*block{}
	for name, schema := range typed {
		b := &block{kind: schema.ValueType(), supplied: map[string]*tfprotov6.SchemaAttribute{}}
		body := *schema.Block
		body.Attributes = slices.Clone(body.Attributes)
		for i, a := range body.Attributes {
			if (a.Name != location && a.Name != clusterID) || (!a.Optional && !a.Required) {
				continue
			}
			b.supplied[a.Name] = a
			open := *a
			open.Required, open.Optional, open.Computed = false, true, true
			open.Description += " Default: [the provider's](../index.md#a-default-cluster)."
			body.Attributes[i] = &open
		}
		if b.supplied[location] != nil {
			declared[name] = &tfprotov6.Schema{Version: schema.Version, Block: &body}
			blocks[name] = b
		}
	}
	return declared, blocks
}
