// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

func TestUpgrade(t *testing.T) {
	const sum = "0123456789abcdef"
	for _, tc := range []struct {
		name  string
		agent agentapi.Agent
		sum   string
		want  string
	}{
		{"the same", agentapi.Agent{Version: "0.6.0", SHA256: sum}, sum, ""},
		{"another", agentapi.Agent{Version: "0.6.0", SHA256: "x"}, sum, "program: 0.6.0 → another build (sha256 0123456789ab)"},
		{"one without a sum", agentapi.Agent{Version: "0.1.0"}, sum, "program: 0.1.0 → another build (sha256 0123456789ab)"},
		{"the wanted binary is unknown", agentapi.Agent{Version: "0.1.0"}, "", ""},
	} {
		got := Upgrade(agentapi.Status{Agent: tc.agent}, tc.sum, "")
		if got != tc.want || IsUpgrade(got) != (tc.want != "") {
			t.Errorf("%s: %q", tc.name, got)
		}
	}
}
