// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import "testing"

func TestDialects(t *testing.T) {
	key, labels := []string{"consul", "a b"}, []Label{{Name: "peer", Value: "c:1"}}
	dog := DogStatsD{Tags: "env:test"}.dialect(&Names{})
	for want, format := range map[string]dialect{
		"consul.a_b.c_1:1.500000|ms":                statsdLine,
		"consul.a_b:1.500000|ms|#env:test,peer:c_1": dog,
	} {
		if got := format(key, 1.5, "ms", labels); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
