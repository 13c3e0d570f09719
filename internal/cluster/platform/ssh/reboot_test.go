// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// These tests run no command. TestRebootOverSSH in test/gce reboots containers.

// A trigger is due until the machine boots, wherever the apply is interrupted.
func FuzzRebootRecord(f *testing.F) {
	f.Add("", "1", "")
	f.Add("", "", "a,b/c\n")
	f.Add("x/y,z,boot-0", "", "")
	f.Add("x/y,z,boot-1", "2", "3")
	f.Fuzz(func(t *testing.T, file, cluster, node string) {
		before := parseRebootRecord(file).served("boot-1")
		want := platform.Triggers{Cluster: platform.TriggerOf(cluster), Node: platform.TriggerOf(node)}
		r := parseRebootRecord(rebootRecord{requested: want.Over(before), before: before, boot: "boot-1"}.String())
		if want.Due(before) && !want.Due(r.served("boot-1")) {
			t.Errorf("%s counts as served without a boot", r)
		}
		if want.Due(r.served("boot-2")) {
			t.Errorf("%s is still due after a boot", r)
		}
	})
}

func TestCheckRebootable(t *testing.T) {
	for boot, want := range map[string]error{"other": nil, "own": errOwnMachine, "": errNoBootID} {
		if err := (found{boot: boot}).checkRebootable("own"); !errors.Is(err, want) {
			t.Errorf("boot ID %q: got %v, want %v", boot, err, want)
		}
	}
}
