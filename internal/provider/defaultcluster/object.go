// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package defaultcluster

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// An object has the attributes of a configuration, a plan or a state. It is nil if that is null.
type object map[string]tftypes.Value

// decode returns nil if b is nil, so that the calls for other blocks pass unchanged.
func (b *block) decode(encoded *tfprotov6.DynamicValue) (object, error) {
	if b == nil || encoded == nil {
		return nil, nil
	}
	v, err := encoded.Unmarshal(b.kind)
	if err != nil {
		return nil, fmt.Errorf("decode a value: %w", err)
	}
	if v.IsNull() {
		return nil, nil
	}
	var attributes map[string]tftypes.Value
	err = v.As(&attributes)
	return attributes, err
}

// encode returns o with the supplied attributes of r.
func (b *block) encode(o object, r env.ClusterRef) (*tfprotov6.DynamicValue, error) {
	attributes := map[string]tftypes.Value(maps.Clone(o))
	for name, s := range map[string]types.String{location: r.Location, clusterID: r.ID} {
		switch {
		case b.supplied[name] == nil:
		case s.IsUnknown():
			attributes[name] = tftypes.NewValue(tftypes.String, tftypes.UnknownValue)
		default:
			attributes[name] = tftypes.NewValue(tftypes.String, s.ValueStringPointer())
		}
	}
	encoded, err := tfprotov6.NewDynamicValue(b.kind, tftypes.NewValue(b.kind, attributes))
	return &encoded, err
}

// omitsCluster reports whether a configuration leaves its cluster to the provider.
func (o object) omitsCluster() bool {
	return o != nil && !slices.ContainsFunc(selectors, func(name string) bool {
		v, has := o[name]
		return has && !v.IsNull()
	})
}

func (o object) ref() env.ClusterRef {
	return env.ClusterRef{Location: o.text(location), ID: o.text(clusterID)}
}

// text returns a string attribute. It is null if the block lacks it.
func (o object) text(name string) types.String {
	v, has := o[name]
	var s string
	switch {
	case !has, v.IsNull():
		return types.StringNull()
	case v.As(&s) != nil: // only an unknown string fails
		return types.StringUnknown()
	}
	return types.StringValue(s)
}
