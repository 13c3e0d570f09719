// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import "testing"

func TestSlower(t *testing.T) {
	for server, want := range [Size]Topology{A: {AB: 11, BC: 2, AC: 13}, B: {AB: 11, BC: 12, AC: 3}, C: {AB: 1, BC: 12, AC: 13}} {
		if got := (Topology{AB: 1, BC: 2, AC: 3}).Slower(server, 10); got != want {
			t.Errorf("server %s: got %v, want %v", Name(server), got, want)
		}
	}
}
