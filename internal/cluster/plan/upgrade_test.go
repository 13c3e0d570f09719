// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestUpgrade(t *testing.T) {
	const sum = "0123456789abcdef"
	for _, tc := range []struct {
		name  string
		agent agentapi.Agent
		sum   string
		want  string
	}{
		{"the same", agentapi.Agent{Version: "0.2.0", SHA256: sum}, sum, ""},
		{"another", agentapi.Agent{Version: "0.2.0", SHA256: "x"}, sum, "program: 0.2.0 → another build (sha256 0123456789ab)"},
		{"one of 0.1.0", agentapi.Agent{Version: "0.1.0"}, sum, "program: 0.1.0 → another build (sha256 0123456789ab)"},
		{"the wanted binary is unknown", agentapi.Agent{Version: "0.1.0"}, "", ""},
	} {
		got := Upgrade(agentapi.Status{Agent: tc.agent}, tc.sum, "")
		if got != tc.want || IsUpgrade(got) != (tc.want != "") {
			t.Errorf("%s: %q", tc.name, got)
		}
	}
}

func TestUpgradeNotice(t *testing.T) {
	want := spec.Cluster{Nodes: map[string]spec.Node{"a": {}, "b": {}}}
	if p := upgradeNotice(want, nil); p != nil {
		t.Errorf("%+v", p)
	}
	upgrades := Operations{{Kind: KindUpgrade, Node: "b"}}
	if p := upgradeNotice(want, upgrades); p == nil || !strings.Contains(p.Why, "The binary on b differs") || !strings.Contains(p.Why, "3. new formats") {
		t.Errorf("%+v", p)
	}
	want.KeepLevel = true
	if p := upgradeNotice(want, upgrades); p == nil || strings.Contains(p.Why, "3. ") {
		t.Errorf("%+v", p)
	}
}
