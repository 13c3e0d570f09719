// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
)

// TestAccReplaceOnlyServer replaces the only holder of the data and of the CA, and rotates that CA, in one apply.
func TestAccReplaceOnlyServer(t *testing.T) {
	t.Parallel()
	s := newSite(t, true)
	const key = `
resource "holdfast_kv" "kept" {
  location   = ` + address + `.location
  cluster_id = ` + address + `.id
  key        = "kept"
  value      = "here"
}`
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		CheckDestroy:             func(*terraform.State) error { return s.goneWithoutTrace() },
		Steps: []resource.TestStep{{
			Config: s.withNodes("nodes = { b = {} }", "tls = {}") + key,
		}, { // a lost key would show in the plan that follows each step
			Config: s.withNodes("nodes = { a = {} }", `tls = { ca_rotation = "2" }`) + key,
			Check:  resource.TestCheckResourceAttr(address, "ready_nodes.0", "a"),
		}},
	})
}
