// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestLeaderPlacement(t *testing.T) {
	load := func(block string) (*Config, error) {
		f, _ := decode(t, "data_dir = \"/data\"\nleader_placement { "+block+" }")
		return f.Config()
	}
	plain, err := load("")
	if err != nil {
		t.Fatal(err)
	}
	c, err := load(`mode = "off" preferred_locality = "region=east"`)
	if err != nil {
		t.Fatal(err)
	}
	if want := (options.LeaderPlacement{Mode: "off", PreferredLocality: "region=east"}); c.LeaderPlacement != want {
		t.Errorf("got %+v, want %+v", c.LeaderPlacement, want)
	}
	if changes := agentapi.RestartRequired(plain.Spec, c.Spec); c.Hash() != plain.Hash() || len(changes) > 0 {
		t.Errorf("the change requires a restart: %v", changes)
	}
	for _, key := range []string{"mode", "preferred_locality"} {
		if _, err := load(key + ` = "east"`); refusedKey(err) != "leader_placement."+key {
			t.Errorf("with an invalid %s: %v", key, err)
		}
	}
}
