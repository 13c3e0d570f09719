// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
)

// TestAccRefusedBinary replaces the configured binary with a file that cannot be checked. No apply installs it, but the
// cluster can still be destroyed.
func TestAccRefusedBinary(t *testing.T) {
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
			Config:  config,
			Destroy: true,
		}},
	})
}
