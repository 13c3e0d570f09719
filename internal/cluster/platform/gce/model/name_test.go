// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"testing"
)

// Names are stable, within the length limit, and distinct for distinct inputs.
func TestNames(t *testing.T) {
	long := "a-name-that-is-much-longer-than-there-is-room-for-in-a-name-on"
	seen := map[string]bool{}
	for _, node := range []string{"a", "b", long, long + "2"} {
		for _, cluster := range []string{"orders", long} {
			for _, role := range []string{BootRole, SideRole, DataRole(0), DataRole(998)} {
				name := DiskName(cluster, node, role)
				if len(name) > MaxName || !NamePattern.MatchString(name) || seen[name] {
					t.Errorf("disk %q of %s/%s", name, cluster, node)
				}
				seen[name] = true
			}
		}
	}
	for name, want := range map[string]string{
		DiskName("orders", "a", SideRole): "orders-a-side",
		NetworkTag("orders"):              "holdfast-orders",
		InstanceName("orders", long):      "orders-a-name-that-is-much-longer-than-there-df19f36d",
	} {
		if name != want {
			t.Errorf("got %s, want %s: existing clusters would no longer be found", name, want)
		}
	}
}
