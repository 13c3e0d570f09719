// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package protocol wraps the plugin framework's server to improve its diagnostics. It rejects values that match the
// schema's types but are meaningless, such as a fractional port, which the framework would report as a bug in the
// provider. It also moves diagnostics about nested attributes to paths that Terraform can locate, and removes the steps
// of the last apply from a state that Terraform loads.
package protocol

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/providerserver"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6/tf6server"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/defaultcluster"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/strict"
)

// typedSchemaVariable makes "terraform providers schema" show the keys of nested objects, for generating the manual.
const typedSchemaVariable = "HOLDFAST_TYPED_SCHEMA"

// Serve serves the provider until the Terraform process that started it exits.
func Serve(address string, p func() provider.Provider, debug bool) error {
	if err := quietSDK(); err != nil {
		return err
	}
	var opts []tf6server.ServeOpt
	if debug {
		opts = append(opts, tf6server.WithManagedDebug())
	}
	served := New(p())
	if os.Getenv(typedSchemaVariable) == "" {
		var err error
		served, err = strict.New(context.Background(), served, ".")
		if err != nil {
			return err
		}
	}
	return tf6server.Serve(address, func() tfprotov6.ProviderServer { return served }, opts...)
}

// quietSDK disables the SDK's log unless Terraform would show it. By default, the SDK encodes several trace lines for
// every attribute, which Terraform then parses and discards.
func quietSDK() error {
	for _, name := range []string{"TF_LOG", "TF_LOG_PATH", "TF_LOG_PROVIDER", "TF_LOG_SDK", "TF_LOG_SDK_FRAMEWORK", "TF_LOG_SDK_PROTO"} {
		if os.Getenv(name) != "" {
			return nil
		}
	}
	// A subsystem without a level of its own collects the fields of every line before the root's level discards it.
	return errors.Join(os.Setenv("TF_LOG_SDK", "off"), os.Setenv("TF_LOG_SDK_FRAMEWORK", "off"), os.Setenv("TF_LOG_SDK_PROTO", "off"))
}

// New returns the protocol server for p, with typed schemas. Terraform talks to it through package strict.
func New(p provider.Provider) tfprotov6.ProviderServer {
	served := providerserver.NewProtocol6(p)()
	if withDefault, ok := p.(defaultcluster.Provider); ok {
		served = defaultcluster.New(served, withDefault)
	}
	actions, _ := served.(tfprotov6.ActionServer) // both kinds of server are one
	return &server{ProviderServer: served, ActionServer: actions, provider: p, schemas: schemasOf(p)}
}

type server struct {
	tfprotov6.ProviderServer
	tfprotov6.ActionServer

	provider provider.Provider
	schemas  *schemas
}

// Terraform validates every configuration again during plan and apply, with the values that are known by then. A value
// that the Validate methods reject therefore never reaches the other calls.

func (s *server) ValidateProviderConfig(ctx context.Context, req *tfprotov6.ValidateProviderConfigRequest) (*tfprotov6.ValidateProviderConfigResponse, error) {
	if wrong := checkValues(ctx, s.schemas.provider, req.Config); len(wrong) > 0 {
		return &tfprotov6.ValidateProviderConfigResponse{PreparedConfig: req.Config, Diagnostics: shortenPaths(wrong)}, nil
	}
	resp, err := s.ProviderServer.ValidateProviderConfig(ctx, req)
	if resp != nil {
		resp.Diagnostics = shortenPaths(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ValidateResourceConfig(ctx context.Context, req *tfprotov6.ValidateResourceConfigRequest) (*tfprotov6.ValidateResourceConfigResponse, error) {
	if wrong := checkValues(ctx, s.schemas.resources[req.TypeName], req.Config); len(wrong) > 0 {
		return &tfprotov6.ValidateResourceConfigResponse{Diagnostics: shortenPaths(wrong)}, nil
	}
	resp, err := s.ProviderServer.ValidateResourceConfig(ctx, req)
	if resp != nil {
		resp.Diagnostics = shortenPaths(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ValidateDataResourceConfig(ctx context.Context, req *tfprotov6.ValidateDataResourceConfigRequest) (*tfprotov6.ValidateDataResourceConfigResponse, error) {
	if wrong := checkValues(ctx, s.schemas.dataSources[req.TypeName], req.Config); len(wrong) > 0 {
		return &tfprotov6.ValidateDataResourceConfigResponse{Diagnostics: shortenPaths(wrong)}, nil
	}
	resp, err := s.ProviderServer.ValidateDataResourceConfig(ctx, req)
	if resp != nil {
		resp.Diagnostics = shortenPaths(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ConfigureProvider(ctx context.Context, req *tfprotov6.ConfigureProviderRequest) (*tfprotov6.ConfigureProviderResponse, error) {
	resp, err := s.ProviderServer.ConfigureProvider(ctx, req)
	if resp != nil {
		resp.Diagnostics = shortenPaths(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) PlanResourceChange(ctx context.Context, req *tfprotov6.PlanResourceChangeRequest) (*tfprotov6.PlanResourceChangeResponse, error) {
	resp, err := s.ProviderServer.PlanResourceChange(ctx, req)
	if resp != nil {
		resp.Diagnostics = shortenPaths(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ApplyResourceChange(ctx context.Context, req *tfprotov6.ApplyResourceChangeRequest) (*tfprotov6.ApplyResourceChangeResponse, error) {
	if refused := s.refusal("apply a change"); refused != nil {
		return &tfprotov6.ApplyResourceChangeResponse{NewState: req.PriorState, Private: req.PlannedPrivate, NewIdentity: req.PlannedIdentity, Diagnostics: refused}, nil
	}
	resp, err := s.ProviderServer.ApplyResourceChange(ctx, req)
	if resp != nil {
		resp.Diagnostics = shortenPaths(resp.Diagnostics)
	}
	return resp, err
}

func (s *server) ReadDataSource(ctx context.Context, req *tfprotov6.ReadDataSourceRequest) (*tfprotov6.ReadDataSourceResponse, error) {
	resp, err := s.ProviderServer.ReadDataSource(ctx, req)
	if resp != nil {
		resp.Diagnostics = shortenPaths(resp.Diagnostics)
	}
	return resp, err
}

// shortenPaths shortens the path of each diagnostic to one that Terraform can locate in the source. Terraform locates only a
// top-level attribute or one of its elements; for deeper paths it shows the resource's first line. The full path is
// appended to the detail unless the text already names the attribute.
func shortenPaths(all []*tfprotov6.Diagnostic) []*tfprotov6.Diagnostic {
	for _, d := range all {
		if d.Attribute == nil {
			continue
		}
		steps := d.Attribute.Steps()
		keep := min(len(steps), 1)
		if len(steps) > 1 {
			if _, nested := steps[1].(tftypes.AttributeName); !nested {
				keep = 2
			}
		}
		if keep == len(steps) {
			continue
		}
		if name, ok := steps[len(steps)-1].(tftypes.AttributeName); ok && !strings.Contains(d.Summary+d.Detail, string(name)) {
			d.Detail = strings.TrimSpace(d.Detail) + fmt.Sprintf("\n\nAttribute: %s.", formatPath(d.Attribute))
		}
		d.Attribute = tftypes.NewAttributePathWithSteps(steps[:keep])
	}
	return all
}
