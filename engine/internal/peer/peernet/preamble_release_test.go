// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bytes"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func TestReleaseInThePreamble(t *testing.T) {
	for release, accepted := range map[build.Release]bool{0: true, build.Previous - 1: false, build.Current: true, build.Current + 1: true, build.Current + 2: false} {
		sent, err := (&preamble{kind: KindAPI, from: "a", release: release}).encode()
		if err != nil {
			t.Fatal(err)
		}
		p, err := readPreamble(bytes.NewReader(sent))
		if err != nil || (p.checkRelease() == nil) != accepted {
			t.Errorf("release %d: %v, %v", release, err, p.checkRelease())
		}
	}
}
