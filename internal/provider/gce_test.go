// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/credentials"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// gceObject returns the provider's attribute "gce" for a configuration in JSON.
func gceObject(t *testing.T, text string) types.Object {
	t.Helper()
	kind := gceAttribute().GetType()
	raw, err := tfprotov6.RawState{JSON: []byte(text)}.Unmarshal(kind.TerraformType(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	value, err := kind.ValueFromTerraform(t.Context(), raw)
	o, ok := value.(types.Object)
	if err != nil || !ok {
		t.Fatalf("%T: %v", value, err)
	}
	return o
}

// TestCloudAPI checks each source of credentials and their order, and that no message reveals them.
func TestCloudAPI(t *testing.T) {
	const key, other = `{"type": "service_account"}`, `{"type": "authorized_user"}`
	write := func(name, text string) string {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	set := func(name, value string) string { return `{"` + name + `": ` + strconv.Quote(value) + `}` }
	file, withKey := write("key.json", key), gcemodel.API{Credentials: []byte(key)}
	type env = map[string]string
	for name, tc := range map[string]struct {
		config string
		env    env
		want   gcemodel.API
		says   string // expected error text
	}{
		"application default credentials": {config: `null`},
		"given":                           {config: set("credentials", key), env: env{"GOOGLE_CREDENTIALS": other, credentials.TokenVariable: "t"}, want: withKey},
		"given as a path":                 {config: set("credentials", file), want: withKey},
		"a file":                          {config: set("credentials_file", file), want: withKey},
		"a file as Windows saves it":      {config: set("credentials_file", write("notepad.json", "\ufeff"+key)), want: withKey},
		"a token":                         {config: set("access_token", "ya29.a/b\n"), env: env{"GOOGLE_CREDENTIALS": other, credentials.TokenVariable: "t"}, want: gcemodel.API{AccessToken: "ya29.a/b"}},
		"a token's file":                  {config: set("access_token", write("token", "t\r\n")), want: gcemodel.API{AccessToken: "t"}},
		"external": {config: `{"external_credentials": {"audience": "pool", "service_account_email": "a@p.com", "identity_token": "jwt\n"}}`, env: env{credentials.TokenVariable: "t"},
			want: gcemodel.API{External: &gcemodel.ExternalCredentials{Audience: "pool", ServiceAccount: "a@p.com", IdentityToken: "jwt"}}},

		"the token's variable is first": {config: `{}`, env: env{credentials.TokenVariable: "t", "GOOGLE_CREDENTIALS": other}, want: gcemodel.API{AccessToken: "t"}},
		"the first key variable":        {config: `null`, env: env{"GOOGLE_CREDENTIALS": " " + key, "GOOGLE_CLOUD_KEYFILE_JSON": other}, want: gcemodel.API{Credentials: []byte(" " + key)}},
		"the second key variable":       {config: `null`, env: env{"GOOGLE_CLOUD_KEYFILE_JSON": file, "GCLOUD_KEYFILE_JSON": other}, want: withKey},
		"the third key variable":        {config: `null`, env: env{"GCLOUD_KEYFILE_JSON": key}, want: withKey},
		"other variables": {config: `null`, env: env{credentials.ImpersonateVariable: "a@p.com", credentials.BillingVariable: "b", credentials.OverrideVariable: "true", credentials.ReasonVariable: "r", credentials.EndpointVariable: "http://127.0.0.1:1"},
			want: gcemodel.API{Impersonate: "a@p.com", BillingProject: "b", UserProjectOverride: true, RequestReason: "r", Endpoint: "http://127.0.0.1:1"}},
		"attributes override variables": {
			config: `{"impersonate_service_account": "serviceAccount:c@p.com", "impersonate_service_account_delegates": ["projects/-/serviceAccounts/d@p.com", "123"],
				"scopes": ["compute-rw"], "billing_project": "c", "user_project_override": false, "request_reason": "s", "endpoint": "http://127.0.0.1:2"}`,
			env: env{credentials.ImpersonateVariable: "a@p.com", credentials.BillingVariable: "b", credentials.OverrideVariable: "true", credentials.ReasonVariable: "r", credentials.EndpointVariable: "http://127.0.0.1:1"},
			want: gcemodel.API{Impersonate: "c@p.com", Delegates: []string{"d@p.com", "123"}, Scopes: []string{"https://www.googleapis.com/auth/compute"},
				BillingProject: "c", RequestReason: "s", Endpoint: "http://127.0.0.1:2"}},

		"an empty file":                       {config: set("credentials_file", write("empty.json", "")), says: "empty.json is empty"},
		"no file":                             {config: set("credentials_file", "/nowhere/key.json"), says: "open /nowhere/key.json: no such file or directory"},
		"invalid JSON":                        {config: set("credentials", "{secret-word"), says: "gce.credentials is not valid JSON: see line 1, column 2"},
		"variable is neither JSON nor a path": {config: `null`, env: env{"GOOGLE_CREDENTIALS": "secret-word"}, says: "GOOGLE_CREDENTIALS is neither valid JSON nor the path of a readable file: no such file or directory"},
		"a header instead of a token":         {config: set("access_token", "Bearer secret-word"), says: "gce.access_token is neither"},
		"no token file":                       {config: `null`, env: env{credentials.TokenVariable: "/nowhere/secret-word"}, says: credentials.TokenVariable + " is neither"},
		"delegates alone":                     {config: `{"impersonate_service_account_delegates": ["d@p.com"]}`, says: "delegates are set"},
		"not an account":                      {config: set("impersonate_service_account", "deploy"), says: `"deploy"`},
		"not a Boolean":                       {config: `null`, env: env{credentials.OverrideVariable: "yes"}, says: credentials.OverrideVariable},
	} {
		t.Run(name, func(t *testing.T) {
			for _, name := range slices.Concat(credentials.JSONVariables, []string{credentials.EndpointVariable, credentials.TokenVariable, credentials.ImpersonateVariable, credentials.BillingVariable, credentials.OverrideVariable, credentials.ReasonVariable}) {
				t.Setenv(name, tc.env[name])
			}
			var ds diag.Diagnostics
			api, unknown := cloudAPI(t.Context(), gceObject(t, tc.config), &ds)
			if unknown != "" || ds.HasError() != (tc.says != "") {
				t.Fatalf("unknown %q, %v", unknown, ds)
			}
			if diff := cmp.Diff(tc.want, api); diff != "" && tc.says == "" {
				t.Error(diff)
			}
			for _, d := range ds {
				if !strings.Contains(d.Detail(), tc.says) {
					t.Errorf("%s: %s", d.Summary(), d.Detail())
				}
				if strings.Contains(d.Summary()+d.Detail(), "secret-word") {
					t.Error("the diagnostic reveals the credentials")
				}
			}
		})
	}
}

// A value that is not known yet, even inside a list, defers the use of the API.
func TestCloudAPIUnknown(t *testing.T) {
	with := func(name string, value attr.Value) types.Object {
		o := gceObject(t, `{}`)
		attributes := o.Attributes()
		attributes[name] = value
		return types.ObjectValueMust(o.AttributeTypes(t.Context()), attributes)
	}
	for want, o := range map[string]types.Object{
		"gce":              types.ObjectUnknown(nil),
		"gce.access_token": with("access_token", types.StringUnknown()),
		"gce.scopes":       with("scopes", types.ListValueMust(types.StringType, []attr.Value{types.StringUnknown()})),
	} {
		var ds diag.Diagnostics
		if _, unknown := cloudAPI(t.Context(), o, &ds); unknown != want || ds.HasError() {
			t.Errorf("%s: unknown %q, %v", want, unknown, ds)
		}
	}
}
