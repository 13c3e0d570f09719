// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package strict

import (
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
)

// New returns a server that refuses unknown keys, and otherwise behaves as the typed one. root is the directory of
// the root module, in which Terraform starts its providers.
func New(ctx context.Context, typed tfprotov6.ProviderServer, root string) (tfprotov6.ProviderServer, error) {
	schemas, err := typed.GetProviderSchema(ctx, &tfprotov6.GetProviderSchemaRequest{})
	if err != nil {
		return nil, fmt.Errorf("get the schemas: %w", err)
	}
	if len(schemas.Diagnostics) > 0 {
		return nil, fmt.Errorf("get the schemas: %s", schemas.Diagnostics[0].Detail)
	}
	s := &server{ProviderServer: typed, schemas: *schemas, resources: map[string]*block{}}
	s.ActionServer, _ = typed.(tfprotov6.ActionServer) // a server without it declares no actions
	s.declarations = sync.OnceValue(func() map[string][]declaration { return readDeclarations(root) })
	s.provider, err = newBlock(schemas.Provider)
	if err != nil {
		return nil, fmt.Errorf("the schema of the provider: %w", err)
	}
	s.schemas.Provider = s.provider.schema
	s.schemas.ResourceSchemas = maps.Clone(schemas.ResourceSchemas)
	for name, schema := range schemas.ResourceSchemas {
		b, err := newBlock(schema)
		if err != nil {
			return nil, fmt.Errorf("the schema of %s: %w", name, err)
		}
		if !b.outer.Equals(b.inner) {
			s.resources[name] = b
			s.schemas.ResourceSchemas[name] = b.schema
		}
	}
	return s, nil
}

type server struct {
	tfprotov6.ProviderServer
	tfprotov6.ActionServer

	schemas  tfprotov6.GetProviderSchemaResponse
	provider *block
	// resources has only those with a dynamic attribute.
	resources map[string]*block
	// declarations returns the resource blocks of the configuration, by type.
	declarations func() map[string][]declaration
}

// readOnly reports whether the wrapped server refuses applies.
func (s *server) readOnly() bool {
	typed, ok := s.ProviderServer.(interface{ ReadOnly() bool })
	return ok && typed.ReadOnly()
}

func (s *server) GetProviderSchema(context.Context, *tfprotov6.GetProviderSchemaRequest) (*tfprotov6.GetProviderSchemaResponse, error) {
	return &s.schemas, nil
}

func (s *server) ValidateProviderConfig(ctx context.Context, req *tfprotov6.ValidateProviderConfigRequest) (*tfprotov6.ValidateProviderConfigResponse, error) {
	c, typed := call{block: s.provider}, *req
	c.receive(&typed.Config)
	if c.failed() {
		return &tfprotov6.ValidateProviderConfigResponse{PreparedConfig: req.Config, Diagnostics: c.failures}, nil
	}
	resp, err := s.ProviderServer.ValidateProviderConfig(ctx, &typed)
	if err != nil {
		return nil, err
	}
	resp.PreparedConfig = req.Config
	return resp, nil
}

func (s *server) ConfigureProvider(ctx context.Context, req *tfprotov6.ConfigureProviderRequest) (*tfprotov6.ConfigureProviderResponse, error) {
	c, typed := call{block: s.provider}, *req
	c.receive(&typed.Config)
	if c.failed() {
		return &tfprotov6.ConfigureProviderResponse{Diagnostics: c.failures}, nil
	}
	return s.ProviderServer.ConfigureProvider(ctx, &typed)
}
