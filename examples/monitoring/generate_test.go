// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package monitoring

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/examples/monitoring/internal/alerts"
)

var update = flag.Bool("update", false, "write rules.yml and the sections of RUNBOOK.md")

// TestGenerated fails if an alert, a remedy or a kind of finding has changed without the files.
func TestGenerated(t *testing.T) {
	const marker = "<!-- generated: alerts -->\n\n"
	introduction, _, found := strings.Cut(readFile(t, "RUNBOOK.md"), marker)
	if !found {
		t.Fatal("RUNBOOK.md has no generated part")
	}
	for name, want := range map[string]string{"rules.yml": alerts.Rules(), "RUNBOOK.md": introduction + marker + alerts.Runbook() + "<!-- end -->\n"} {
		if *update {
			if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		} else if diff := cmp.Diff(want, readFile(t, name)); diff != "" {
			t.Errorf("%s is out of date: run make generate; -want +got:\n%s", name, diff)
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
