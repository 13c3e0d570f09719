// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package defaultcluster gives the provider's location and cluster_id to each block that selects no cluster.
//
// It wraps a protocol server, and writes both into the configuration. A resource therefore behaves as if it had set them, and its
// state names its cluster. Refreshes and deletions use only the state, so they reach the right cluster after the default has changed.
package defaultcluster

import (
	"context"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// Provider is the provider behind the wrapped server.
type Provider interface {
	// Env returns nil until the provider has been configured.
	Env() *env.Env
}

// New returns a server that supplies the default cluster of p, and otherwise behaves as the wrapped one.
func New(wrapped tfprotov6.ProviderServer, p Provider) tfprotov6.ProviderServer {
	s := &server{ProviderServer: wrapped, provider: p}
	s.ActionServer, _ = wrapped.(tfprotov6.ActionServer) // the framework's server is one
	s.schemas = sync.OnceValue(s.loadSchemas)
	return s
}

type server struct {
	tfprotov6.ProviderServer
	tfprotov6.ActionServer

	provider Provider
	schemas  func() schemas
}

type schemas struct {
	declared *tfprotov6.GetProviderSchemaResponse
	err      error

	resources, dataSources, ephemerals, actions map[string]*block
}

func (s *server) loadSchemas() (all schemas) {
	all.declared, all.err = s.ProviderServer.GetProviderSchema(context.Background(), &tfprotov6.GetProviderSchemaRequest{})
	if d := all.declared; all.err == nil {
		d.ResourceSchemas, all.resources = declare(d.ResourceSchemas)
		d.DataSourceSchemas, all.dataSources = declare(d.DataSourceSchemas)
		d.EphemeralResourceSchemas, all.ephemerals = declare(d.EphemeralResourceSchemas)
		all.actions = actionBlocks(d.ActionSchemas)
	}
	return all
}

func (s *server) GetProviderSchema(context.Context, *tfprotov6.GetProviderSchemaRequest) (*tfprotov6.GetProviderSchemaResponse, error) {
	return s.schemas().declared, s.schemas().err
}

// hasDefault reports whether the provider is configured with a location.
func (s *server) hasDefault() bool {
	e := s.provider.Env()
	return e != nil && !e.Default.Location.IsNull()
}

// completeForValidation supplies unknown values, which pass every check. Terraform first validates without the provider's
// configuration, and again with it during the plan.
func (s *server) completeForValidation(b *block, encoded **tfprotov6.DynamicValue) ([]*tfprotov6.Diagnostic, error) {
	config, err := b.decode(*encoded)
	if err != nil || !config.omitsCluster() {
		return nil, err
	}
	if s.provider.Env() != nil && !s.hasDefault() {
		if b.supplied[location].Required {
			return refusal("No cluster is specified", "Neither this block nor the provider sets location.\n\nSet location = holdfast_cluster.NAME.location."), nil
		}
		return nil, nil
	}
	*encoded, err = b.encode(config, inherit(config.ref(), env.ClusterRef{Location: types.StringUnknown(), ID: types.StringUnknown()}))
	return nil, err
}

// completeForRequest supplies the default to a block that has no state, and contacts its cluster immediately.
func (s *server) completeForRequest(b *block, encoded **tfprotov6.DynamicValue) ([]*tfprotov6.Diagnostic, error) {
	config, err := b.decode(*encoded)
	if err != nil || !config.omitsCluster() || !s.hasDefault() {
		return nil, err
	}
	r := inherit(config.ref(), s.provider.Env().Default.ClusterRef)
	if r.Location.IsUnknown() || r.ID.IsUnknown() {
		return refusal("The provider's cluster is not known until the apply", "Terraform does not wait for the values in a provider block.\n\n"+
			"Add the cluster to the depends_on of a data source. Give an ephemeral resource its own location and cluster_id."), nil
	}
	*encoded, err = b.encode(config, r)
	return nil, err
}

// inherit returns the default, with the block's own ID if it has one.
func inherit(own, from env.ClusterRef) env.ClusterRef {
	if !own.ID.IsNull() {
		from.ID = own.ID
	}
	return from
}

func (s *server) ValidateResourceConfig(ctx context.Context, req *tfprotov6.ValidateResourceConfigRequest) (*tfprotov6.ValidateResourceConfigResponse, error) {
	completed := *req
	refused, err := s.completeForValidation(s.schemas().resources[req.TypeName], &completed.Config)
	if err != nil || refused != nil {
		return &tfprotov6.ValidateResourceConfigResponse{Diagnostics: refused}, err
	}
	return s.ProviderServer.ValidateResourceConfig(ctx, &completed)
}

func (s *server) ValidateDataResourceConfig(ctx context.Context, req *tfprotov6.ValidateDataResourceConfigRequest) (*tfprotov6.ValidateDataResourceConfigResponse, error) {
	completed := *req
	refused, err := s.completeForValidation(s.schemas().dataSources[req.TypeName], &completed.Config)
	if err != nil || refused != nil {
		return &tfprotov6.ValidateDataResourceConfigResponse{Diagnostics: refused}, err
	}
	return s.ProviderServer.ValidateDataResourceConfig(ctx, &completed)
}

func (s *server) ValidateEphemeralResourceConfig(ctx context.Context, req *tfprotov6.ValidateEphemeralResourceConfigRequest) (*tfprotov6.ValidateEphemeralResourceConfigResponse, error) {
	completed := *req
	refused, err := s.completeForValidation(s.schemas().ephemerals[req.TypeName], &completed.Config)
	if err != nil || refused != nil {
		return &tfprotov6.ValidateEphemeralResourceConfigResponse{Diagnostics: refused}, err
	}
	return s.ProviderServer.ValidateEphemeralResourceConfig(ctx, &completed)
}

func (s *server) ReadDataSource(ctx context.Context, req *tfprotov6.ReadDataSourceRequest) (*tfprotov6.ReadDataSourceResponse, error) {
	completed := *req
	refused, err := s.completeForRequest(s.schemas().dataSources[req.TypeName], &completed.Config)
	if err != nil || refused != nil {
		return &tfprotov6.ReadDataSourceResponse{Diagnostics: refused}, err
	}
	return s.ProviderServer.ReadDataSource(ctx, &completed)
}

func (s *server) OpenEphemeralResource(ctx context.Context, req *tfprotov6.OpenEphemeralResourceRequest) (*tfprotov6.OpenEphemeralResourceResponse, error) {
	completed := *req
	refused, err := s.completeForRequest(s.schemas().ephemerals[req.TypeName], &completed.Config)
	if err != nil || refused != nil {
		return &tfprotov6.OpenEphemeralResourceResponse{Diagnostics: refused}, err
	}
	return s.ProviderServer.OpenEphemeralResource(ctx, &completed)
}

func refusal(summary, detail string) []*tfprotov6.Diagnostic {
	return toProtocol(diag.NewErrorDiagnostic(summary, detail))
}

// toProtocol converts a diagnostic, which may be nil.
func toProtocol(d diag.Diagnostic) []*tfprotov6.Diagnostic {
	if d == nil {
		return nil
	}
	severity := tfprotov6.DiagnosticSeverityWarning
	if d.Severity() == diag.SeverityError {
		severity = tfprotov6.DiagnosticSeverityError
	}
	return []*tfprotov6.Diagnostic{{Severity: severity, Summary: d.Summary(), Detail: d.Detail()}}
}
