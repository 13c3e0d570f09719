// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import "testing"

func TestChoose(t *testing.T) {
	for _, tc := range []struct{ how, linked, module, want string }{
		{"make build in a checkout", "0.2.0-dev", "v0.0.0-20261218193455-38dbf5e0a1b2+dirty", "0.2.0-dev"},
		{"make build of an archive of the source", "0.2.0-dev", "(devel)", "0.2.0-dev"},
		{"go install MODULE@v1.2.3", "", "v1.2.3", "1.2.3"},
		{"go build in a checkout", "", "v0.0.0-20261218193455-38dbf5e0a1b2", development},
		{"go build after a tag", "", "v0.2.1-0.20261218193455-38dbf5e0a1b2", development},
		{"go build of a modified tag", "", "v0.2.0+dirty", development},
		{"go install MODULE@v1.2.3-rc.1", "", "v1.2.3-rc.1", "1.2.3-rc.1"},
		{"go build of an archive of the source", "", "(devel)", development},
		{"a test", "", "", development},
	} {
		if got := choose(tc.linked, tc.module); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.how, got, tc.want)
		}
	}
}
