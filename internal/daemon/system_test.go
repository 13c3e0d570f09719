// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

func TestOnlyLinuxRunsServersThatKeepData(t *testing.T) {
	for _, tc := range []struct {
		name      string
		config    engineconfig.Config
		elsewhere bool
	}{
		{"a server", engineconfig.Config{}, false},
		{"a server of consul agent", engineconfig.Config{Defaults: engineconfig.ConsulDefaults}, false},
		{"a development server", engineconfig.Config{Defaults: engineconfig.DevDefaults, Finds: &engineconfig.Finds{Expect: 1}}, true},
		{"one that joins", engineconfig.Config{Defaults: engineconfig.DevDefaults, Finds: &engineconfig.Finds{Expect: 1, Join: []string{"a"}}}, false},
		{"one of three", engineconfig.Config{Defaults: engineconfig.DevDefaults, Finds: &engineconfig.Finds{Expect: 3}}, false},
		{"a client node", engineconfig.Config{Client: &engineconfig.Client{}}, true},
	} {
		for _, system := range []string{"linux", "darwin", "windows"} {
			err := checkSystem(system, &tc.config)
			if want := tc.elsewhere || system == "linux"; (err == nil) != want {
				t.Errorf("%s on %s: the error is %v, want it to start: %t", tc.name, system, err, want)
			}
		}
	}
}
