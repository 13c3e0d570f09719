// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"maps"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestBootstrapIsRestrictedUnlessDecided(t *testing.T) {
	on, off := map[string]string{settings.RestrictBootstrap: "true"}, map[string]string{settings.RestrictBootstrap: "false"}
	for name, tc := range map[string]struct{ have, configured, want map[string]string }{
		"unset":              {nil, nil, on},
		"set in the cluster": {off, nil, nil},
		"configured":         {nil, off, off},
	} {
		if got := withRestrictedBootstrap(tc.have, tc.configured); !maps.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
