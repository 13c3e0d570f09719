// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
)

// TestAccRefusedBinary replaces the configured binary with a file that cannot be checked. The plan fails, but the
// cluster can still be destroyed.
func TestAccRefusedBinary(t *testing.T) {
	variation(t)
	t.Parallel()
	f := newMachines(t)
	binary := filepath.Join(t.TempDir(), "holdfast")
	write := func(content string) {
		if err := os.WriteFile(binary, []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	write("the first binary")
	config := overSSH(fmt.Sprintf("binary = %q", binary))
	var installed string
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: f.providers(),
		CheckDestroy: func(*terraform.State) error { // that destroy does not refresh
			if left := f.names(); len(left) > 0 {
				return fmt.Errorf("nodes %v were not destroyed", left)
			}
			return nil
		},
		Steps: []resource.TestStep{{
			Config: config,
		}, {
			PreConfig: func() {
				f.with("a", func(m *machine) { installed = m.program })
				write("a binary that is not recognized")
			},
			Config:      config,
			ExpectError: errorPattern("The binary cannot be checked"),
		}, {
			PreConfig: func() {
				f.with("a", func(m *machine) {
					if m.program != installed {
						t.Error("the refused binary was installed")
					}
				})
			},
			Config:      config,
			PlanOnly:    true,
			ExpectError: errorPattern("terraform destroy -refresh=false"),
		}},
	})
}
