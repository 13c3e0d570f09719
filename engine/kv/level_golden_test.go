// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Level 10 adds families of settings, and level 11 the time of a check. The golden file for level 10 was written by the last
// version whose latest level was 10, from the same commands. TestChecksumsAreFrozen restores both files.
func TestGoldenFamiliesAndCheckTimes(t *testing.T) {
	for _, level := range []uint64{formatlevel.V10, formatlevel.V11} {
		m := New()
		check := registration(t, &api.CatalogRegistration{Node: "n", Check: &api.HealthCheck{CheckID: "c", Status: api.HealthPassing}})
		check.Flags = 1_800_000_000 // the time, as Command.At sets it
		apply(t, m, Command{Op: OpLevel, Index: level}, Command{Op: OpPut, Key: "team/k", Value: []byte("v")}, check,
			Command{Op: OpSettings, Settings: map[string]*string{"quota.prefix.team/": new("1MiB"), "acl.revoked.node.web": new("true")}})
		if got := m.Settings().Set; len(got) != 2 {
			t.Fatalf("level %d: the settings are %v", level, got)
		}
		golden(t, fmt.Sprintf("snapshot.level%d.golden", level), snapshotOf(t, m))
	}
}

// Level 13 adds the rates of single clients.
func TestGoldenRates(t *testing.T) {
	rates := Command{Op: OpSettings, Settings: map[string]*string{
		"rate.token.0b1c2d3e-0000-4000-8000-00000000000f": new("5"), "rate.address.2001:db8::1": new("6"), "rate.node.web": new("7"),
	}}
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V12}, rates)
	if got := m.Settings().Set; len(got) != 0 {
		t.Errorf("level 12 accepted %v", got)
	}
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V13}, rates)
	if got := m.Settings().Set; len(got) != len(rates.Settings) {
		t.Errorf("level 13 has the settings %v", got)
	}
	golden(t, "snapshot.level13.golden", snapshotOf(t, m))
}

// Level 17 adds the enrollment authorities.
func TestGoldenAuthorities(t *testing.T) {
	const name = "acl.authority.0123456789abcdef0123456789abcdef"
	authority := Command{Op: OpSettings, Settings: map[string]*string{name: new("MIIB+w=="), name + ".retired": new("2027-01-02T03:04:05Z")}}
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V16}, authority)
	if got := m.Settings().Set; len(got) != 0 {
		t.Errorf("level 16 accepted %v", got)
	}
	apply(t, m, Command{Op: OpLevel, Index: formatlevel.V17}, authority)
	if got := m.Settings().Set; len(got) != len(authority.Settings) {
		t.Errorf("level 17 has the settings %v", got)
	}
	golden(t, "snapshot.level17.golden", snapshotOf(t, m))
}
