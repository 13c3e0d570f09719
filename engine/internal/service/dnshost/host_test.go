// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnshost

import (
	"strings"
	"testing"
)

func TestIsName(t *testing.T) {
	label := strings.Repeat("a", 63) + "."
	for name, want := range map[string]bool{
		"a.": true, "A-1._b.": true, label: true, strings.Repeat(label, 3) + label[2:]: true,
		"": false, ".": false, "a": false, "a..b.": false, "a b.": false, "é.": false, "a" + label: false, strings.Repeat(label, 3) + label[1:]: false,
	} {
		if IsName(name) != want {
			t.Errorf("%q: want %v", name, want)
		}
	}
}
