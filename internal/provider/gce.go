// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Environment variables that configure Compute Engine access if the configuration does not. Except for the endpoint, they
// are those of Google's provider (ProviderConfigure and HandleSDKDefaults in its source).
const (
	endpointVariable    = "HOLDFAST_GCE_ENDPOINT"
	tokenVariable       = "GOOGLE_OAUTH_ACCESS_TOKEN"
	impersonateVariable = "GOOGLE_IMPERSONATE_SERVICE_ACCOUNT"
	billingVariable     = "GOOGLE_BILLING_PROJECT"
	overrideVariable    = "USER_PROJECT_OVERRIDE"
	reasonVariable      = "CLOUDSDK_CORE_REQUEST_REASON"
)

// credentialsVariables hold JSON credentials or the path of their file. The first that is set is used.
var credentialsVariables = []string{"GOOGLE_CREDENTIALS", "GOOGLE_CLOUD_KEYFILE_JSON", "GCLOUD_KEYFILE_JSON"}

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
			"Google's provider. These values are never stored in state and may be ephemeral. Default credentials: `" + tokenVariable + "`, then `" +
			strings.Join(credentialsVariables, "`, `") + "` (JSON or a file path), then Application Default Credentials: `GOOGLE_APPLICATION_CREDENTIALS`, " +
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
			"impersonate_service_account":           text("Service account to act as. The credentials need `roles/iam.serviceAccountTokenCreator` on it. Default: `" + impersonateVariable + "`."),
			"impersonate_service_account_delegates": list("Chain of service accounts through which `impersonate_service_account` is impersonated, in order."),
			"scopes":                                list("OAuth scopes of the provider's own tokens. Default: `cloud-platform` and `userinfo-email`."),
			"billing_project":                       text("Project that is charged for API quota if `user_project_override` is set. Default: `" + billingVariable + "`, then the cluster's project."),
			"user_project_override":                 schema.BoolAttribute{Optional: true, MarkdownDescription: "Charge API quota to `billing_project` instead of the project of the credentials. Default: `" + overrideVariable + "`, then `false`."},
			"request_reason":                        text("Reason that is recorded in Google's audit logs. Default: `" + reasonVariable + "`."),
			"skip_permission_check": schema.BoolAttribute{Optional: true, MarkdownDescription: "Do not test the credentials' permissions and the organization policies before changes. The test does not see " +
				"permissions that are granted with conditions or on single instances and disks, nor exemptions by tag. Default `false`."},
			"endpoint": text("Custom endpoint of all Google APIs, such as an emulator. Without credentials, requests to it are unauthenticated. Default: `" + endpointVariable + "`."),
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
	api = gcemodel.API{
		Endpoint: cmp.Or(m.Endpoint.ValueString(), os.Getenv(endpointVariable)), SkipPermissionCheck: m.SkipPermissions.ValueBool(),
		Scopes: machines.Scopes(m.Scopes), RequestReason: cmp.Or(m.RequestReason.ValueString(), os.Getenv(reasonVariable)),
		BillingProject: cmp.Or(m.BillingProject.ValueString(), os.Getenv(billingVariable)),
	}
	for _, read := range []func(*gcemodel.API) *problem.Error{m.readSource, m.readImpersonation, m.readOverride} {
		if p := read(&api); p != nil {
			ds.Append(diags.Error(*p))
		}
	}
	return api, ""
}

// readSource reads the caller's own credentials. Any of them in the configuration disables all variables, and among the
// variables the access token has precedence.
func (m gceModel) readSource(api *gcemodel.API) (p *problem.Error) {
	switch {
	case m.External != nil:
		api.External = &gcemodel.ExternalCredentials{Audience: m.External.Audience, ServiceAccount: machines.Account(m.External.ServiceAccount),
			IdentityToken: strings.TrimSpace(m.External.IdentityToken)}
	case m.AccessToken.ValueString() != "":
		api.AccessToken, p = readToken(m.AccessToken.ValueString(), "gce.access_token")
	case m.CredentialsFile.ValueString() != "":
		file := m.CredentialsFile.ValueString()
		text, err := readSecretFile(file)
		if err != nil {
			return &problem.Error{Field: "gce.credentials_file", What: "The credentials cannot be read", Why: err.Error(), Next: "Specify the file that gcloud or the console generated."}
		}
		api.Credentials, p = parseCredentials(text, file)
	case m.Credentials.ValueString() != "":
		api.Credentials, p = readCredentials(m.Credentials.ValueString(), "gce.credentials")
	case os.Getenv(tokenVariable) != "":
		api.AccessToken, p = readToken(os.Getenv(tokenVariable), tokenVariable)
	default:
		if i := slices.IndexFunc(credentialsVariables, func(name string) bool { return os.Getenv(name) != "" }); i >= 0 {
			api.Credentials, p = readCredentials(os.Getenv(credentialsVariables[i]), credentialsVariables[i])
		}
	}
	return p
}

func (m gceModel) readImpersonation(api *gcemodel.API) *problem.Error {
	account, from := m.Impersonate.ValueString(), "gce.impersonate_service_account"
	if account == "" {
		account, from = os.Getenv(impersonateVariable), impersonateVariable
	}
	if account == "" && len(m.Delegates) > 0 {
		return &problem.Error{Field: "gce.impersonate_service_account_delegates", What: "No service account to impersonate",
			Why: "delegates are set, but neither gce.impersonate_service_account nor " + impersonateVariable + " is", Next: "Set one of them, or remove the delegates."}
	}
	api.Impersonate = machines.Account(account)
	for _, delegate := range m.Delegates {
		api.Delegates = append(api.Delegates, machines.Account(delegate))
	}
	for _, name := range append([]string{api.Impersonate}, api.Delegates...) {
		if uniqueID := strings.Trim(name, "0123456789") == ""; !uniqueID && !machines.IsEmail(name) {
			return &problem.Error{Field: "gce.impersonate_service_account", What: "Invalid service account",
				Why: fmt.Sprintf("%q in %s or its delegates is not an email address", name, from), Next: "Write it as NAME@PROJECT.iam.gserviceaccount.com."}
		}
	}
	return nil
}

func (m gceModel) readOverride(api *gcemodel.API) *problem.Error {
	api.UserProjectOverride = m.Override.ValueBool()
	value := os.Getenv(overrideVariable)
	if !m.Override.IsNull() || value == "" {
		return nil
	}
	var err error
	if api.UserProjectOverride, err = strconv.ParseBool(value); err != nil {
		return &problem.Error{What: "Invalid environment variable", Why: fmt.Sprintf("%s is %q", overrideVariable, value), Next: "Set it to true or false."}
	}
	return nil
}

// The following functions never quote a value, because it may be a malformed secret. from names its source.

// readToken returns the access token that value holds, or that is in the file of that name.
func readToken(value, from string) (string, *problem.Error) {
	if text, err := readSecretFile(value); err == nil {
		value = text
	}
	value = strings.TrimSpace(value)
	// A token may contain slashes, but does not start like a path.
	if value == "" || strings.ContainsAny(value[:1], "/.~{") || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", &problem.Error{Field: "gce.access_token", What: "Invalid access token", Why: from + " is neither an access token nor the path of a readable file with one",
			Next: "Use the output of gcloud auth print-access-token, without the word Bearer."}
	}
	return value, nil
}

// readCredentials returns the JSON that value holds, or that is in the file of that name.
func readCredentials(value, from string) ([]byte, *problem.Error) {
	if strings.HasPrefix(strings.TrimSpace(string(textfile.Normalize([]byte(value)))), "{") {
		return parseCredentials(value, from)
	}
	text, err := readSecretFile(value)
	if err == nil {
		return parseCredentials(text, "the file of "+from)
	}
	reason := "it is empty, or is not a file of text"
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		reason = e.Err.Error()
	}
	return nil, &problem.Error{Field: "gce.credentials", What: "The credentials cannot be read", Why: from + " is neither valid JSON nor the path of a readable file: " + reason,
		Next: "Use the JSON that gcloud or the console generated, such as a service account key, or the path of its file."}
}

func parseCredentials(text, from string) ([]byte, *problem.Error) {
	data := textfile.Normalize([]byte(text))
	_, err := textfile.ParseJSON(data)
	if err == nil {
		return data, nil
	}
	p := &problem.Error{Field: "gce.credentials", What: "Invalid credentials", Why: from + " is not valid JSON", Next: "Use the JSON that gcloud or the console generated, such as a service account key."}
	if at, ok := errors.AsType[*textfile.Error](err); ok { // the error's text quotes a character
		p.Why += fmt.Sprintf(": see line %d, column %d", at.Line, at.Column)
	}
	return nil, p
}

// readSecretFile reads a file that must not be empty. "~/" is the home directory. Its errors name the file.
func readSecretFile(file string) (string, error) {
	const limit = 1 << 20
	if rest, ok := strings.CutPrefix(file, "~/"); ok {
		if home, err := os.UserHomeDir(); err == nil {
			file = filepath.Join(home, rest)
		}
	}
	b, err := textfile.ReadKeys(file, limit)
	if err == nil && len(b) == 0 {
		err = fmt.Errorf("%s is empty", file)
	}
	return string(b), err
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
