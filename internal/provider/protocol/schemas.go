// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package protocol

import (
	"context"
	"sync"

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

// A lazySchema returns a schema and the type of its values. It builds both at its first call, because most
// configurations use few of the provider's resources.
type lazySchema func() (schema, tftypes.Type)

func lazily(ctx context.Context, build func() schema) lazySchema {
	return sync.OnceValues(func() (schema, tftypes.Type) {
		s := build()
		return s, s.Type().TerraformType(ctx)
	})
}

// schemas holds all schemas of a provider, keyed by type name.
type schemas struct {
	provider               lazySchema
	resources, dataSources map[string]lazySchema
}

func schemasOf(p provider.Provider) *schemas {
	ctx := context.Background()
	var m provider.MetadataResponse
	p.Metadata(ctx, provider.MetadataRequest{}, &m)
	s := &schemas{resources: map[string]lazySchema{}, dataSources: map[string]lazySchema{}}
	s.provider = lazily(ctx, func() schema {
		var own provider.SchemaResponse
		p.Schema(ctx, provider.SchemaRequest{}, &own)
		return own.Schema
	})
	for _, factory := range p.Resources(ctx) {
		r := factory()
		var name resource.MetadataResponse
		r.Metadata(ctx, resource.MetadataRequest{ProviderTypeName: m.TypeName}, &name)
		s.resources[name.TypeName] = lazily(ctx, func() schema {
			var its resource.SchemaResponse
			r.Schema(ctx, resource.SchemaRequest{}, &its)
			return its.Schema
		})
	}
	for _, factory := range p.DataSources(ctx) {
		d := factory()
		var name datasource.MetadataResponse
		d.Metadata(ctx, datasource.MetadataRequest{ProviderTypeName: m.TypeName}, &name)
		s.dataSources[name.TypeName] = lazily(ctx, func() schema {
			var its datasource.SchemaResponse
			d.Schema(ctx, datasource.SchemaRequest{}, &its)
			return its.Schema
		})
	}
	return s
}
