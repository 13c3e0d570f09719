// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestReportHasSettingsFromTheEnvironment(t *testing.T) {
	const name = settings.MaxSyncDuration
	files := &api.RunningConfig{Values: map[string]string{"node": "a"}}
	for what, tc := range map[string]struct {
		set   map[string]string
		local string
		want  *api.RunningConfig
	}{
		"the built-in default": {local: "40s", want: files},
		"the cluster sets it":  {local: "5s", set: map[string]string{name: "30s"}, want: files},
		"the variable applies": {local: "5s", want: &api.RunningConfig{
			Values:  map[string]string{"node": "a", name: "5s"},
			Sources: map[string]string{name: "$" + settings.MaxSyncVariable},
		}},
	} {
		if diff := cmp.Diff(tc.want, withVariables(files, tc.set, map[string]string{name: tc.local}, true)); diff != "" {
			t.Errorf("%s: %s", what, diff)
		}
	}
	if len(files.Values) != 1 {
		t.Errorf("the shared report was modified: %v", files.Values)
	}
}
