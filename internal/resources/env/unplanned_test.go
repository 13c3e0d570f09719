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
		name, location                string
		refreshed, protected, planned bool
		want                          bool
	}{
		"the same location":                  {name: "other", location: "/a", want: true},
		"an edited location":                 {name: "c", location: "/b", refreshed: true, want: true},
		"an unknown location":                {name: "c", refreshed: true, want: true},
		"a protected one with a new name":    {name: "other", location: "/b", refreshed: true, protected: true, want: true},
		"a namesake with its own plan":       {name: "c", location: "/b", refreshed: true, protected: true, planned: true},
		"a namesake that was only loaded":    {name: "c", location: "/b", protected: true},
		"an unprotected one, somewhere else": {name: "other", location: "/b", refreshed: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var u env.Unplanned
			u.Add(env.StoredCluster{ID: "1", Name: "c", Location: "/a", Refreshed: tc.refreshed, Protected: tc.protected})
			if tc.planned {
				time.AfterFunc(time.Second, func() { u.Remove("1") })
			}
			if got := u.Replaced(t.Context(), tc.name, tc.location); (got != nil) != tc.want {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}
