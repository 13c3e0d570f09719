// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestThresholdAboveSync(t *testing.T) {
	for name, tc := range map[string]struct {
		set  map[string]string
		mode string
		warn bool
	}{
		"defaults":                    {nil, options.Disabled, false},
		"disabled anyway":             {map[string]string{settings.UnhealthyOpThreshold: "2s", settings.MaxSyncDuration: "1s"}, options.Disabled, false},
		"below the default":           {map[string]string{settings.UnhealthyOpThreshold: "30s"}, options.SideDisk, false},
		"above the default":           {map[string]string{settings.UnhealthyOpThreshold: "41s"}, options.AmongStores, true},
		"above what is set":           {map[string]string{settings.UnhealthyOpThreshold: "2s", settings.MaxSyncDuration: "1s"}, options.SideDisk, true},
		"equal":                       {map[string]string{settings.UnhealthyOpThreshold: "1s", settings.MaxSyncDuration: "1s"}, options.SideDisk, false},
		"below the default threshold": {map[string]string{settings.MaxSyncDuration: "99ms"}, options.SideDisk, true},
		"what does not parse":         {map[string]string{settings.UnhealthyOpThreshold: "long"}, options.SideDisk, false},
	} {
		p := ThresholdAboveSync(tc.set, tc.mode)
		if (p != nil) != tc.warn {
			t.Errorf("%s: %v", name, p)
		}
		if p != nil && *p != (problem.Error{Field: "settings", What: p.What, Why: p.Why, Next: p.Next}) {
			t.Errorf("%s: it is about %s", name, p.Field)
		}
	}
}
