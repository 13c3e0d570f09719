// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package protocol

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// schema is the framework's schema of a provider, resource or data source. Unlike the protocol's schema, it
// distinguishes integers from other numbers.
type schema interface {
	Type() attr.Type
	TypeAtTerraformPath(ctx context.Context, at *tftypes.AttributePath) (attr.Type, error)
}

// schemas holds all schemas of a provider, keyed by type name.
type schemas struct {
	provider               schema
	resources, dataSources map[string]schema
}

func schemasOf(p provider.Provider) *schemas {
	ctx := context.Background()
	var m provider.MetadataResponse
	p.Metadata(ctx, provider.MetadataRequest{}, &m)
	var own provider.SchemaResponse
	p.Schema(ctx, provider.SchemaRequest{}, &own)
	s := &schemas{provider: own.Schema, resources: map[string]schema{}, dataSources: map[string]schema{}}
	for _, factory := range p.Resources(ctx) {
		r := factory()
		var name resource.MetadataResponse
		r.Metadata(ctx, resource.MetadataRequest{ProviderTypeName: m.TypeName}, &name)
		var its resource.SchemaResponse
		r.Schema(ctx, resource.SchemaRequest{}, &its)
		s.resources[name.TypeName] = its.Schema
	}
	for _, factory := range p.DataSources(ctx) {
		d := factory()
		var name datasource.MetadataResponse
		d.Metadata(ctx, datasource.MetadataRequest{ProviderTypeName: m.TypeName}, &name)
		var its datasource.SchemaResponse
		d.Schema(ctx, datasource.SchemaRequest{}, &its)
		s.dataSources[name.TypeName] = its.Schema
	}
	return s
}
