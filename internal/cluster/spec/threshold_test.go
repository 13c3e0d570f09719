// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestThresholdAboveSync(t *testing.T) {
	for name, tc := range map[string]struct {
		set  map[string]string
		mode string
		warn bool
	}{
		"defaults":                    {nil, Disabled, false},
		"disabled anyway":             {map[string]string{SettingThreshold: "2s", SettingMaxSync: "1s"}, Disabled, false},
		"below the default":           {map[string]string{SettingThreshold: "30s"}, SideDisk, false},
		"above the default":           {map[string]string{SettingThreshold: "41s"}, AmongStores, true},
		"above what is set":           {map[string]string{SettingThreshold: "2s", SettingMaxSync: "1s"}, SideDisk, true},
		"equal":                       {map[string]string{SettingThreshold: "1s", SettingMaxSync: "1s"}, SideDisk, false},
		"below the default threshold": {map[string]string{SettingMaxSync: "99ms"}, SideDisk, true},
		"what does not parse":         {map[string]string{SettingThreshold: "long"}, SideDisk, false},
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
