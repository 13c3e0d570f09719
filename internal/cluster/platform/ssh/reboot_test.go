// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ssh

import (
	"errors"
	"testing"
)

// These tests run no command. TestRebootOverSSH in test/gce reboots containers.

func TestCheckRebootable(t *testing.T) {
	for boot, want := range map[string]error{"other": nil, "own": errOwnMachine, "": errNoBootID} {
		if err := (inspection{boot: boot}).checkRebootable("own"); !errors.Is(err, want) {
			t.Errorf("boot ID %q: got %v, want %v", boot, err, want)
		}
	}
}
