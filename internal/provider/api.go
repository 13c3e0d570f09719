// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/apiclient"
)

type apiModel struct {
	Endpoints         types.Map    `tfsdk:"endpoints"`
	CACertificate     types.String `tfsdk:"ca_certificate"`
	ClientCertificate types.String `tfsdk:"client_certificate"`
	ClientKey         types.String `tfsdk:"client_key"`
	TLSServerName     types.String `tfsdk:"tls_server_name"`
	Token             types.String `tfsdk:"token"`
}

func apiAttribute() schema.Attribute {
	// An empty value must not fall back to the environment, which may have more privileged credentials.
	text := func(sensitive bool, description string) schema.Attribute {
		return schema.StringAttribute{Optional: true, Sensitive: sensitive, MarkdownDescription: description, Validators: []validator.String{stringvalidator.LengthAtLeast(1)}}
	}
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "Access to a cluster's API without SSH, for keys, ACLs and snapshots that have no `location`. These values are never stored in " +
			"state and may be ephemeral. A saved plan contains the configuration's text and other variables, so pass secrets as ephemeral values or in the environment.",
		Attributes: map[string]schema.Attribute{
			"endpoints": schema.MapAttribute{ElementType: types.StringType, Optional: true, Validators: []validator.Map{mapvalidator.SizeAtLeast(1)},
				MarkdownDescription: "URLs of nodes or of a load balancer, keyed by any name: `holdfast_cluster.NAME.endpoints`. Default: the comma-separated `HOLDFAST_HTTP_ADDR`."},
			"ca_certificate":     text(false, "CA certificates to trust, in PEM: `holdfast_cluster.NAME.ca_certificate`. Default: the file `HOLDFAST_CACERT`, then the system's CAs."),
			"client_certificate": text(false, "Client certificate followed by its intermediates, in PEM. Default: the file `HOLDFAST_CLIENT_CERT`."),
			"client_key":         text(true, "Its unencrypted private key, in PEM. Default: the file `HOLDFAST_CLIENT_KEY`."),
			"tls_server_name":    text(false, "Name to verify in the server's certificate instead of the endpoint's host. Default: `HOLDFAST_TLS_SERVER_NAME`."),
			"token":              text(true, "Secret of an ACL token. It limits all requests for keys, ACLs and snapshots, also of resources with a `location`, which otherwise have all permissions. Default: the file `HOLDFAST_HTTP_TOKEN_FILE`, then `HOLDFAST_HTTP_TOKEN`."),
		},
	}
}

// apiConfig reads the "api" attribute. The result unknown names an attribute whose value is not known yet.
func apiConfig(ctx context.Context, o types.Object, ds *diag.Diagnostics) (c apiclient.Config, unknown string) {
	if o.IsUnknown() {
		return c, "api"
	}
	if o.IsNull() {
		return c, ""
	}
	attributes := o.Attributes()
	token, _ := attributes["token"].(types.String) // as in the schema
	if token.IsUnknown() {
		return c, "api.token"
	}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if raw, err := attributes[name].ToTerraformValue(ctx); err == nil && !raw.IsFullyKnown() {
			return apiclient.Config{Token: token.ValueString()}, "api." + name
		}
	}
	var m apiModel
	ds.Append(o.As(ctx, &m, basetypes.ObjectAsOptions{})...)
	return apiclient.Config{
		Endpoints: env.Addresses(m.Endpoints), CACertificate: m.CACertificate.ValueString(), TLSServerName: m.TLSServerName.ValueString(),
		ClientCertificate: m.ClientCertificate.ValueString(), ClientKey: m.ClientKey.ValueString(), Token: m.Token.ValueString(),
	}, ""
}
