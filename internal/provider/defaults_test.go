// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// TestAccDefaults checks that a new cluster fails over and keeps a week of backups without any setting. It also gets these
// defaults when the explicit values are removed again.
func TestAccDefaults(t *testing.T) {
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	tf := newWorkdir(s)
	backups := t.TempDir()
	configure := func(failover, retention string) {
		tf.configureSingleNode("acc", fmt.Sprintf("%s\n%s\nbackup = { destination = %q, allow_unencrypted = true, %s }", open, failover, "file://"+backups, retention))
	}
	runsWith := func(mode, age string, unused bool) {
		t.Helper()
		if spec := s.status("a").Spec; spec.WALFailover.Mode != mode || spec.Backup.RetainAge != age {
			t.Errorf("the node has the mode %s and retain_age %q, not %s and %q", spec.WALFailover.Mode, spec.Backup.RetainAge, mode, age)
		}
		findings := s.nodes().Health().Findings
		reported := slices.ContainsFunc(findings, func(f health.Finding) bool {
			return f.Severity == health.Notice && strings.Contains(f.Summary, "side disk unused")
		})
		if reported != unused {
			t.Errorf("with the mode %s, the findings are %v", mode, findings)
		}
	}

	configure("", "")
	tf.must(0, "apply", "-auto-approve")
	tf.requireOutput(string(tf.stateFile()), `"retain_age": "168h"`)
	runsWith("side-disk", "168h", false)
	tf.must(0, "plan", "-detailed-exitcode")

	configure(`wal_failover = { mode = "disabled" }`, "retain_count = 30")
	out := tf.must(0, "apply", "-auto-approve")
	tf.requireOutput(out, "This change deletes old backups", "from 168h0m0s to 30h0m0s")
	runsWith("disabled", "", true)

	configure("", "")
	tf.must(0, "apply", "-auto-approve")
	runsWith("side-disk", "168h", false)
	tf.must(0, "plan", "-detailed-exitcode")
	tf.must(0, "destroy", "-auto-approve")
}
