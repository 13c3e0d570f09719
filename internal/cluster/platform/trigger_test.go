// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import "testing"

// A trigger is due until the machine boots, wherever the apply is interrupted.
func FuzzRebootRecord(f *testing.F) {
	f.Add("", "1", "")
	f.Add("", "", "a,b/c\n")
	f.Add("x/y,z,boot-0", "", "")
	f.Add("x/y,z,boot-1", "2", "3")
	f.Fuzz(func(t *testing.T, file, cluster, node string) {
		before := ParseRebootRecord(file).Served("boot-1")
		want := Triggers{Cluster: TriggerOf(cluster), Node: TriggerOf(node)}
		r := ParseRebootRecord(RebootRecord{Requested: want.Over(before), Before: before, Boot: "boot-1"}.String())
		if want.Due(before) && !want.Due(r.Served("boot-1")) {
			t.Errorf("%s counts as served without a boot", r)
		}
		if want.Due(r.Served("boot-2")) {
			t.Errorf("%s is still due after a boot", r)
		}
	})
}
