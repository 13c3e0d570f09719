// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package protocol stands between Terraform and the framework that serves the provider. It names what
// the framework blames the provider for: values that fit the schema's types and mean nothing, such as half a port.
// And it places what is said of nested attributes where Terraform can show it.
package protocol

import (
	"cmp"
	"context"
	"os"

	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6/tf6server"
)

// Serve serves the provider to the Terraform that started this process, until that ends.
func Serve(address string, p func() provider.Provider, debug bool) error {
	if err := quietSDK(); err != nil {
		return err
	}
	var opts []tf6server.ServeOpt
	if debug {
		opts = append(opts, tf6server.WithManagedDebug())
	}
	return tf6server.Serve(address, func() tfprotov6.ProviderServer { return New(p()) }, opts...)
}

// quietSDK disables the SDK's log unless Terraform would show it. By default, the SDK encodes several trace lines for
// every attribute, which Terraform then parses and discards.
func quietSDK() error {
	if cmp.Or(os.Getenv("TF_LOG"), os.Getenv("TF_LOG_PROVIDER"), os.Getenv("TF_LOG_SDK"), os.Getenv("TF_LOG_PATH")) != "" {
		return nil
	}
	return os.Setenv("TF_LOG_SDK", "off")
}

// New returns the provider as Terraform speaks to it.
func New(p provider.Provider) tfprotov6.ProviderServer {
	return &server{ProviderServer: providerserver.NewProtocol6(p)(), schemas: schemasOf(p)}
}

type server struct {
	tfprotov6.ProviderServer

	schemas *schemas
}

// Terraform has every configuration validated again when it plans and applies, with what is known by then. So what is
// refused here reaches none of the other calls.

func (s *server) ValidateProviderConfig(ctx context.Context, req *tfprotov6.ValidateProviderConfigRequest) (*tfprotov6.ValidateProviderConfigResponse, error) {
	if wrong := meaningless(ctx, s.schemas.provider, req.Config); len(wrong) > 0 {
		return &tfprotov6.ValidateProviderConfigResponse{PreparedConfig: req.Config, Diagnostics: placed(wrong)}, nil
	}
	resp, err := s.ProviderServer.ValidateProviderConfig(ctx, req)
	if resp != nil {
		resp.Diagnostics = placed(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ValidateResourceConfig(ctx context.Context, req *tfprotov6.ValidateResourceConfigRequest) (*tfprotov6.ValidateResourceConfigResponse, error) {
	if wrong := meaningless(ctx, s.schemas.resources[req.TypeName], req.Config); len(wrong) > 0 {
		return &tfprotov6.ValidateResourceConfigResponse{Diagnostics: placed(wrong)}, nil
	}
	resp, err := s.ProviderServer.ValidateResourceConfig(ctx, req)
	if resp != nil {
		resp.Diagnostics = placed(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ValidateDataResourceConfig(ctx context.Context, req *tfprotov6.ValidateDataResourceConfigRequest) (*tfprotov6.ValidateDataResourceConfigResponse, error) {
	if wrong := meaningless(ctx, s.schemas.dataSources[req.TypeName], req.Config); len(wrong) > 0 {
		return &tfprotov6.ValidateDataResourceConfigResponse{Diagnostics: placed(wrong)}, nil
	}
	resp, err := s.ProviderServer.ValidateDataResourceConfig(ctx, req)
	if resp != nil {
		resp.Diagnostics = placed(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ConfigureProvider(ctx context.Context, req *tfprotov6.ConfigureProviderRequest) (*tfprotov6.ConfigureProviderResponse, error) {
	resp, err := s.ProviderServer.ConfigureProvider(ctx, req)
	if resp != nil {
		resp.Diagnostics = placed(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) PlanResourceChange(ctx context.Context, req *tfprotov6.PlanResourceChangeRequest) (*tfprotov6.PlanResourceChangeResponse, error) {
	resp, err := s.ProviderServer.PlanResourceChange(ctx, req)
	if resp != nil {
		resp.Diagnostics = placed(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ApplyResourceChange(ctx context.Context, req *tfprotov6.ApplyResourceChangeRequest) (*tfprotov6.ApplyResourceChangeResponse, error) {
	resp, err := s.ProviderServer.ApplyResourceChange(ctx, req)
	if resp != nil {
		resp.Diagnostics = placed(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ReadDataSource(ctx context.Context, req *tfprotov6.ReadDataSourceRequest) (*tfprotov6.ReadDataSourceResponse, error) {
	resp, err := s.ProviderServer.ReadDataSource(ctx, req)
	if resp != nil {
		resp.Diagnostics = placed(resp.Diagnostics)
	}
	return resp, err
}
