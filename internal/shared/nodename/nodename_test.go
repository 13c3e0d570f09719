// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package nodename

import (
	"strings"
	"testing"
)

func TestNames(t *testing.T) {
	for name, valid := range map[string]bool{
		"a": true, "web_1": true, "db-1.eu.example.com": true, "10.0.0.1": true, "a.7c1e90d": true, "a.7c1e90dx": true, "7c1e90d2": true,
		"": false, "a b": false, "a@b": false, "a/b": false, ".a": false, "a.": false, "a..b": false, "_a": false, "a.7c1e90d2": false,
		strings.Repeat("a", 64): false, strings.Repeat("a.", 127) + "a": false,
	} {
		if err := Check(name); (err == nil) != valid {
			t.Errorf("Check(%q) = %v", name, err)
		}
		if founder, joiner := OfServer(name), OfServer(name+".00c0ffee"); valid && (founder != name || joiner != name) {
			t.Errorf("the servers of %q belong to %q and %q", name, founder, joiner)
		}
	}
}
