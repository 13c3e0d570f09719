// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientcert

import (
	"cmp"
	"context"

	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const defaultEphemeralTTL = "1h"

// Ephemeral is the ephemeral resource holdfast_client_certificate.
type Ephemeral struct{ env *env.Env }

var _ ephemeral.EphemeralResourceWithConfigure = (*Ephemeral)(nil)

// NewEphemeral returns the ephemeral resource.
func NewEphemeral() ephemeral.EphemeralResource { return &Ephemeral{} }

type ephemeralModel struct {
	Common
	PrivateKey    types.String `tfsdk:"private_key"`
	CACertificate types.String `tfsdk:"ca_certificate"`
}

// Metadata implements ephemeral.EphemeralResource.
func (e *Ephemeral) Metadata(_ context.Context, req ephemeral.MetadataRequest, resp *ephemeral.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + typeName
}

// Schema implements ephemeral.EphemeralResource.
func (e *Ephemeral) Schema(_ context.Context, _ ephemeral.SchemaRequest, resp *ephemeral.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "A new key and API client certificate for each plan and apply, to configure a provider or to pass to a write-only " +
			"argument. Neither is stored in state or plan. Requires Terraform 1.10 or OpenTofu 1.11, and a cluster with its own CA.",
		Attributes: map[string]schema.Attribute{
			"location":   schema.StringAttribute{Required: true, MarkdownDescription: locationText, Validators: []validator.String{env.LocationValidator()}},
			"cluster_id": schema.StringAttribute{Optional: true, MarkdownDescription: env.IDText, Validators: []validator.String{env.IDValidator()}},
			"name":       schema.StringAttribute{Required: true, MarkdownDescription: nameText, Validators: []validator.String{nameValidator()}},
			"ttl": schema.StringAttribute{Optional: true, Validators: []validator.String{ttlValidator()},
				MarkdownDescription: ttlText + " Default `" + defaultEphemeralTTL + "`; a provider that uses it needs it for the whole apply."},
			"certificate":    schema.StringAttribute{Computed: true, MarkdownDescription: certificateText},
			"private_key":    schema.StringAttribute{Computed: true, Sensitive: true, MarkdownDescription: "Its ECDSA P-256 key, in PEM. The provider generates it and sends it to no node."},
			"ca_certificate": schema.StringAttribute{Computed: true, MarkdownDescription: "The CA certificates to trust, in PEM."},
			"expires":        schema.StringAttribute{Computed: true, MarkdownDescription: expiresText},
		},
	}
}

// Configure implements ephemeral.EphemeralResourceWithConfigure.
func (e *Ephemeral) Configure(_ context.Context, req ephemeral.ConfigureRequest, resp *ephemeral.ConfigureResponse) {
	e.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// Open implements ephemeral.EphemeralResource.
func (e *Ephemeral) Open(ctx context.Context, req ephemeral.OpenRequest, resp *ephemeral.OpenResponse) {
	var m ephemeralModel
	if resp.Diagnostics.Append(req.Config.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	if err := e.issue(ctx, &m); err != nil {
		p := notIssued(err)
		p.Next += " To repair or destroy the cluster without this certificate, add -target=holdfast_cluster.NAME."
		resp.Diagnostics.Append(diags.Error(p))
		return
	}
	resp.Diagnostics.Append(resp.Result.Set(ctx, &m)...)
}

func (e *Ephemeral) issue(ctx context.Context, m *ephemeralModel) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	p, nodes, err := m.observe(ctx, e.env)
	if err != nil {
		return err
	}
	key, request, err := pki.NewClientRequest()
	if err != nil {
		return err
	}
	if _, err := m.sign(ctx, p, nodes, string(request), cmp.Or(m.TTL.ValueString(), defaultEphemeralTTL)); err != nil {
		return err
	}
	cas, err := authority.Bundle(ctx, p, nodes)
	m.PrivateKey, m.CACertificate = types.StringValue(string(key)), types.StringValue(cas)
	return err
}
