// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package nearest

import "testing"

func TestOf(t *testing.T) {
	known := []string{"agent", "cert", "kv", "node", "start", "status", "tls"}
	for name, want := range map[string]string{
		"stauts": "status", "Status": "status", "sttaus": "status", "statsu": "status", "nodes": "node", "kw": "kv", "tsl": "tls",
		"": "", "x": "", "nonsense": "", "vk": "kv",
	} {
		if got := Of(name, known); got != want {
			t.Errorf("%q: %q, want %q", name, got, want)
		}
	}
}
