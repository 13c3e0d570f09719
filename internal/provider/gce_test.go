// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// TestCloudAPI checks each source of credentials, and that no message reveals them.
func TestCloudAPI(t *testing.T) {
	const key = `{"type": "service_account"}`
	write := func(name, text string) string {
		file := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	file := write("key.json", key)
	object := func(credentials, credentialsFile, endpoint attr.Value) types.Object {
		return types.ObjectValueMust(
			map[string]attr.Type{"credentials": types.StringType, "credentials_file": types.StringType, "endpoint": types.StringType, "skip_permission_check": types.BoolType},
			map[string]attr.Value{"credentials": credentials, "credentials_file": credentialsFile, "endpoint": endpoint, "skip_permission_check": types.BoolNull()})
	}
	none := types.StringNull()
	for name, tc := range map[string]struct {
		object            types.Object
		variable          string // GOOGLE_CREDENTIALS
		endpoint          string // HOLDFAST_GCE_ENDPOINT
		want, at, unknown string
		says              string // expected error text
	}{
		"application default credentials":     {object: types.ObjectNull(nil)},
		"given":                               {object: object(types.StringValue(key), none, none), variable: "{}", want: key},
		"a file":                              {object: object(none, types.StringValue(file), none), want: key},
		"a file as Windows saves it":          {object: object(none, types.StringValue(write("notepad.json", "\ufeff"+key)), none), want: key},
		"an empty file":                       {object: object(none, types.StringValue(write("empty.json", "")), none), says: "empty.json is empty"},
		"the variable":                        {object: types.ObjectNull(nil), variable: " " + key, want: " " + key},
		"the variable's file":                 {object: types.ObjectNull(nil), variable: file, want: key},
		"an emulator":                         {object: types.ObjectNull(nil), endpoint: "http://127.0.0.1:1", at: "http://127.0.0.1:1"},
		"endpoint overrides the variable":     {object: object(none, none, types.StringValue("http://127.0.0.1:2")), endpoint: "http://127.0.0.1:1", at: "http://127.0.0.1:2"},
		"not known yet":                       {object: object(types.StringUnknown(), none, none), unknown: "gce.credentials"},
		"unknown object":                      {object: types.ObjectUnknown(nil), unknown: "gce"},
		"invalid JSON":                        {object: object(types.StringValue("secret-word"), none, none), says: "gce.credentials is not valid JSON: see line 1, column 1"},
		"no file":                             {object: object(none, types.StringValue("/nowhere/key.json"), none), says: "open /nowhere/key.json: no such file or directory"},
		"variable is neither JSON nor a path": {object: types.ObjectNull(nil), variable: "secret-word", says: "GOOGLE_CREDENTIALS is neither valid JSON nor the path of a readable file: no such file or directory"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(credentialsVariable, tc.variable)
			t.Setenv(endpointVariable, tc.endpoint)
			var ds diag.Diagnostics
			api, unknown := cloudAPI(t.Context(), tc.object, &ds)
			if unknown != tc.unknown || api.Endpoint != tc.at {
				t.Errorf("unknown %q, endpoint %q", unknown, api.Endpoint)
			}
			if ds.HasError() != (tc.says != "") {
				t.Fatalf("%v", ds)
			}
			if tc.says == "" && string(api.Credentials) != tc.want {
				t.Errorf("credentials %q", api.Credentials)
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
