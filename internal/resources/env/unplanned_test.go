// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

func TestReplaced(t *testing.T) {
	for name, tc := range map[string]struct {
		name, location    string
		anywhere, planned bool
		want              bool
	}{
		"the same location":              {name: "other", location: "/a", want: true},
		"an edited location":             {name: "c", location: "/b", anywhere: true, want: true},
		"an unknown location":            {name: "c", anywhere: true, want: true},
		"a namesake with its own plan":   {name: "c", location: "/b", anywhere: true, planned: true},
		"a namesake during an apply":     {name: "c", location: "/b"},
		"another cluster somewhere else": {name: "other", location: "/b", anywhere: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var u env.Unplanned
			u.Add(env.StoredCluster{ID: "1", Name: "c", Location: "/a"})
			if tc.planned {
				time.AfterFunc(time.Second, func() { u.Remove("1") })
			}
			if got := u.Replaced(t.Context(), tc.name, tc.location, tc.anywhere); (got != nil) != tc.want {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}
