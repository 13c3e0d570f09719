// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/credentials"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
)

type gceModel struct {
	Credentials     types.String   `tfsdk:"credentials"`
	CredentialsFile types.String   `tfsdk:"credentials_file"`
	AccessToken     types.String   `tfsdk:"access_token"`
	External        *externalModel `tfsdk:"external_credentials"`
	Impersonate     types.String   `tfsdk:"impersonate_service_account"`
	Delegates       []string       `tfsdk:"impersonate_service_account_delegates"`
	Scopes          []string       `tfsdk:"scopes"`
	BillingProject  types.String   `tfsdk:"billing_project"`
	Override        types.Bool     `tfsdk:"user_project_override"`
	RequestReason   types.String   `tfsdk:"request_reason"`
	Endpoint        types.String   `tfsdk:"endpoint"`
	SkipPermissions types.Bool     `tfsdk:"skip_permission_check"`
}

type externalModel struct {
	Audience       string `tfsdk:"audience"`
	ServiceAccount string `tfsdk:"service_account_email"`
	IdentityToken  string `tfsdk:"identity_token"`
}

func gceAttribute() schema.Attribute {
	sources := []string{"credentials", "credentials_file", "access_token", "external_credentials"}
	excludesLater := func(name string) []validator.String {
		var others []path.Expression
		for _, other := range sources[slices.Index(sources, name)+1:] {
			others = append(others, path.MatchRoot("gce").AtName(other))
		}
		return []validator.String{stringvalidator.ConflictsWith(others...)}
	}
	text := func(description string) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: description}
	}
	list := func(description string) schema.ListAttribute {
		return schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: description}
	}
	notEmpty := []validator.String{validate.Text(config.NotEmpty)}
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "Compute Engine access, for clusters with `gce`. Attributes and environment variables have the same names and precedence as in " +
			"Google's provider. These values are never stored in state and may be ephemeral. Default credentials: `" + credentials.TokenVariable + "`, then `" +
			strings.Join(credentials.JSONVariables, "`, `") + "` (JSON or a file path), then Application Default Credentials: `GOOGLE_APPLICATION_CREDENTIALS`, " +
			"`gcloud auth application-default login`, or the machine's service account.",
		Attributes: map[string]schema.Attribute{
			"credentials": schema.StringAttribute{Optional: true, Sensitive: true, Validators: excludesLater("credentials"),
				MarkdownDescription: "Credentials in JSON, such as a service account key, or the path of their file."},
			"credentials_file": schema.StringAttribute{Optional: true, Validators: excludesLater("credentials_file"),
				MarkdownDescription: "Path of the credentials file; `~/` expands to the home directory."},
			"access_token": schema.StringAttribute{Optional: true, Sensitive: true, Validators: excludesLater("access_token"),
				MarkdownDescription: "OAuth 2.0 access token, or the path of its file. It cannot be renewed, so it must be valid for the whole apply."},
			"external_credentials": schema.SingleNestedAttribute{Optional: true,
				MarkdownDescription: "Workload identity federation with an identity token. `impersonate_service_account` is then ignored.",
				Attributes: map[string]schema.Attribute{
					"audience":              schema.StringAttribute{Required: true, Validators: notEmpty, MarkdownDescription: "Resource name of the workload identity provider: `//iam.googleapis.com/projects/…`."},
					"service_account_email": schema.StringAttribute{Required: true, Validators: notEmpty, MarkdownDescription: "Service account to act as."},
					"identity_token":        schema.StringAttribute{Required: true, Sensitive: true, MarkdownDescription: "OIDC token of the external identity provider."},
				}},
			"impersonate_service_account":           text("Service account to act as. The credentials need `roles/iam.serviceAccountTokenCreator` on it. Default: `" + credentials.ImpersonateVariable + "`."),
			"impersonate_service_account_delegates": list("Chain of service accounts through which `impersonate_service_account` is impersonated, in order."),
			"scopes":                                list("OAuth scopes of the provider's own tokens. Default: `cloud-platform` and `userinfo-email`."),
			"billing_project":                       text("Project that is charged for API quota if `user_project_override` is set. Default: `" + credentials.BillingVariable + "`, then the cluster's project."),
			"user_project_override":                 schema.BoolAttribute{Optional: true, MarkdownDescription: "Charge API quota to `billing_project` instead of the project of the credentials. Default: `" + credentials.OverrideVariable + "`, then `false`."},
			"request_reason":                        text("Reason that is recorded in Google's audit logs. Default: `" + credentials.ReasonVariable + "`."),
			"skip_permission_check": schema.BoolAttribute{Optional: true, MarkdownDescription: "Do not test the credentials' permissions and the organization policies before changes. The test does not see " +
				"permissions that are granted with conditions or on single instances and disks, nor exemptions by tag. Default `false`."},
			"endpoint": text("Custom endpoint of all Google APIs, such as an emulator. Without credentials, requests to it are unauthenticated. Default: `" + credentials.EndpointVariable + "`."),
		},
	}
}

// cloudAPI reads the "gce" attribute. If one of its values is not known yet, the result unknown is that attribute's name.
func cloudAPI(ctx context.Context, o types.Object, ds *diag.Diagnostics) (api gcemodel.API, unknown string) {
	if o.IsUnknown() {
		return api, "gce"
	}
	var m gceModel
	if !o.IsNull() {
		attributes := o.Attributes()
		for _, name := range slices.Sorted(maps.Keys(attributes)) {
			if v, err := attributes[name].ToTerraformValue(ctx); err == nil && !v.IsFullyKnown() {
				return api, "gce." + name
			}
		}
		ds.Append(o.As(ctx, &m, basetypes.ObjectAsOptions{})...)
	}
	if ds.HasError() {
		return api, ""
	}
	settings := credentials.Settings{
		Credentials: m.Credentials.ValueString(), CredentialsFile: m.CredentialsFile.ValueString(), AccessToken: m.AccessToken.ValueString(),
		External: (*gcemodel.ExternalCredentials)(m.External), Impersonate: m.Impersonate.ValueString(), Delegates: m.Delegates, Scopes: m.Scopes,
		BillingProject: m.BillingProject.ValueString(), UserProjectOverride: m.Override.ValueBoolPointer(),
		RequestReason: m.RequestReason.ValueString(), Endpoint: m.Endpoint.ValueString(), SkipPermissionCheck: m.SkipPermissions.ValueBool(),
	}
	api, problems := settings.Read(os.Getenv)
	for _, p := range problems {
		ds.Append(diags.Error(*p))
	}
	return api, ""
}

// onGCE returns the Compute Engine platform for a cluster, using the provider's configuration.
func onGCE(a Access, api gcemodel.API, project, cluster string) (*gce.Platform, error) {
	return gce.Open(gcemodel.Place{Project: project, Cluster: cluster, Access: ssh.Access(a), API: api})
}

// cloudOpener returns env.Env.GCE for this configuration.
func (p *holdfast) cloudOpener(a Access, api gcemodel.API, unknown string) func(project, cluster string) (*gce.Platform, error) {
	return func(project, cluster string) (*gce.Platform, error) {
		if unknown != "" {
			return nil, fmt.Errorf("%w: %s of the provider depends on a resource that does not exist yet", env.ErrUnknown, unknown)
		}
		return p.gce(a, api, project, cluster)
	}
}
