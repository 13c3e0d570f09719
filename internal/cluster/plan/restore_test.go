// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A backup has no settings, so the plan must say if the restored keys are unprotected.
func TestRestoreNamesOpenAccess(t *testing.T) {
	for name, tc := range map[string]struct {
		settings map[string]string
		open     bool
	}{
		"no settings":     {nil, true},
		"only the policy": {map[string]string{settings.ACLDefault: "deny"}, true},
		"only enabled":    {map[string]string{settings.ACL: "true"}, true},
		"default deny":    {map[string]string{settings.ACL: "true", settings.ACLDefault: "deny"}, false},
	} {
		text := Restores(spec.Cluster{RestoreFrom: "backup.snap", Settings: tc.settings}).Text
		if strings.Contains(text, "no token is needed") != tc.open {
			t.Errorf("%s: got %q, want a warning: %t", name, text, tc.open)
		}
	}
}

func TestRestoreNamesDeletedTokens(t *testing.T) {
	for _, keep := range []bool{false, true} {
		text := Restores(spec.Cluster{RestoreFrom: "backup.snap", RestoreKeepACLs: keep}).Text
		if strings.Contains(text, "tokens that were deleted") == keep {
			t.Errorf("with restore_keep_acls = %t: got %q", keep, text)
		}
	}
}
