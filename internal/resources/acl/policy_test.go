// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

func TestRulesWarnAboutAsterisk(t *testing.T) {
	for text, want := range map[string]int{`key "secret/*" { policy = "deny" }`: 1, `key_prefix "secret/" { policy = "deny" }`: 0} {
		var resp validator.StringResponse
		rules{}.ValidateString(t.Context(), validator.StringRequest{Path: path.Root("rules"), ConfigValue: types.StringValue(text)}, &resp)
		if resp.Diagnostics.HasError() || resp.Diagnostics.WarningsCount() != want {
			t.Errorf("%s: got %v, want %d warnings", text, resp.Diagnostics, want)
		}
	}
}
