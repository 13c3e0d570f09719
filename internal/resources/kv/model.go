// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// model is a plan or a state.
type model struct {
	from object

	Local          *env.LocalObject
	Location       types.String
	ClusterID      types.String
	Endpoints      types.Map
	Key            types.String
	Value          types.String
	ValueBase64    types.String
	ValueWO        types.String
	ValueBase64WO  types.String
	ValueWOVersion types.Int64
	Flags          types.Int64
	Partition      types.String
	ModifyIndex    types.Int64
}

// keyOf returns a model without the attributes that identify the cluster, and without the write-only ones.
func keyOf(o object) model {
	return model{
		from:           o,
		Key:            attribute[types.String](o, "key"),
		Value:          attribute[types.String](o, "value"),
		ValueBase64:    attribute[types.String](o, "value_base64"),
		ValueWOVersion: attribute[types.Int64](o, "value_wo_version"),
		Flags:          attribute[types.Int64](o, "flags"),
		Partition:      attribute[types.String](o, "partition"),
		ModifyIndex:    attribute[types.Int64](o, "modify_index"),
	}
}

// modelOf is keyOf with the cluster. An unknown local is an error.
func modelOf(ctx context.Context, o object, ds *diag.Diagnostics) model {
	m, cluster := keyOf(o), clusterRefOf(o)
	m.Location, m.ClusterID, m.Endpoints = cluster.location, cluster.id, cluster.endpoints
	if !cluster.local.IsNull() {
		ds.Append(cluster.local.As(ctx, &m.Local, basetypes.ObjectAsOptions{})...)
	}
	return m
}

func readModel(ctx context.Context, from source, ds *diag.Diagnostics) model {
	return modelOf(ctx, readObject(ctx, from, ds), ds)
}

// addWriteOnly adds the values that only the configuration has.
func (m *model) addWriteOnly(config object) {
	m.ValueWO = attribute[types.String](config, "value_wo")
	m.ValueBase64WO = attribute[types.String](config, "value_base64_wo")
}

// save writes the object that m was read from to a state, with the attributes that a write or a refresh can change.
func (m *model) save(ctx context.Context, state sink, ds *diag.Diagnostics) {
	m.from.values["value"] = m.Value
	m.from.values["value_base64"] = m.ValueBase64
	m.from.values["value_wo_version"] = m.ValueWOVersion
	m.from.values["flags"] = m.Flags
	m.from.values["modify_index"] = m.ModifyIndex
	m.from.write(ctx, state, ds)
}
