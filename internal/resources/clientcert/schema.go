// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientcert

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const defaultTTL = "8760h"

// Schema implements resource.Resource.
func (r *Resource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "The certificate of an API client, signed by the cluster's own CA. The private key stays with the creator of the request. " +
			"A plan renews the certificate before it expires, and after a CA rotation. The previous one stays valid, so that the client can switch." +
			"\n\nDestroying or replacing the resource, or changing its key, revokes all certificates that it has issued. " +
			"If an unavailable cluster has no deletion protection, a destroy prints the revoking command instead, so that it does not block the cluster's destruction. A replacement fails.",
		Attributes: map[string]schema.Attribute{
			"location":   schema.StringAttribute{Required: true, MarkdownDescription: locationText, Validators: []validator.String{env.LocationValidator()}},
			"cluster_id": schema.StringAttribute{Optional: true, MarkdownDescription: env.IDText, Validators: []validator.String{env.IDValidator()}},
			"name":       schema.StringAttribute{Required: true, MarkdownDescription: nameText, Validators: []validator.String{nameValidator()}},
			"certificate_request": schema.StringAttribute{Required: true,
				MarkdownDescription: "PKCS #10 request in PEM, for an ECDSA, Ed25519 or RSA key (2048 to 8192 bits). Only its public key is used: " +
					"the certificate allows client authentication alone, and never identifies a node."},
			"ca_certificate": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Set this to `holdfast_cluster.NAME.ca_certificate` to renew the certificate in the apply that rotates the CA. " +
					"Otherwise the following plan renews it."},
			"ttl": schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(defaultTTL),
				MarkdownDescription: ttlText + " Default `" + defaultTTL + "`, one year.", Validators: []validator.String{ttlValidator()}},
			"renew_before": schema.StringAttribute{Optional: true, Validators: []validator.String{validate.Text(config.Duration)},
				MarkdownDescription: "How long before its expiry a plan renews the certificate. Default: a third of `ttl`. Apply more often than that."},
			"certificate":   schema.StringAttribute{Computed: true, MarkdownDescription: certificateText},
			"expires":       schema.StringAttribute{Computed: true, MarkdownDescription: expiresText},
			"serial_number": schema.StringAttribute{Computed: true, MarkdownDescription: "Serial number in hexadecimal, as in the log of the agent that signed it."},
			"renewed_certificates": schema.MapAttribute{Computed: true, ElementType: types.StringType,
				MarkdownDescription: "Expiry times of the earlier certificates that were still valid at the last renewal, by their IDs."},
			"renewal_reason": schema.StringAttribute{Computed: true,
				MarkdownDescription: "Why the last refresh found that the certificate must be renewed, or empty."},
		},
	}
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Resource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var m model
	if resp.Diagnostics.Append(req.Config.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	if !m.Request.IsNull() && !m.Request.IsUnknown() {
		if _, err := pki.ClientRequestKey([]byte(m.Request.ValueString())); err != nil {
			resp.Diagnostics.AddAttributeError(path.Root("certificate_request"), "Invalid certificate request", fmt.Sprintf(
				"certificate_request: %v.\n\nPass the content of the file that this command writes: openssl req -new -key app.key -subj /CN=app -out app.csr", err))
		}
	}
	if ttl, before := m.lifetimes(); ttl >= minTTL && before >= ttl && !m.TTL.IsUnknown() {
		resp.Diagnostics.AddAttributeError(path.Root("renew_before"), "Invalid renewal time", fmt.Sprintf(
			"renew_before is %v and ttl is %v, so every plan would renew the certificate.\n\nSet renew_before to less than ttl.", before, ttl))
	}
}

// lifetimes returns ttl and renew_before, with their defaults.
func (m *model) lifetimes() (ttl, renewBefore time.Duration) {
	ttl, err := time.ParseDuration(m.TTL.ValueString())
	if err != nil {
		ttl = pki.LeafLifetime
	}
	if renewBefore, err = time.ParseDuration(m.RenewBefore.ValueString()); err != nil {
		renewBefore = ttl / 3
	}
	return ttl, renewBefore
}
