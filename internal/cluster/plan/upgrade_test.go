// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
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

// 0.3.0 would refuse these options in a new spec, and ignore them in a stored one.
func TestOptionsThatNeedARevision(t *testing.T) {
	released := build.Support{Level: formatlevel.V11, Revision: build.RevisionObservers}
	if err := CheckConfiguration(released, spec.Cluster{}); err != nil {
		t.Fatalf("without options: %v", err)
	}
	for name, options := range map[string]agentapi.Options{
		"dns_token":             {DNSTokenVersion: "1"},
		"check_update_interval": {CheckUpdateInterval: "1m"},
		"log_file":              {LogFile: "engine.log"},
		"statsd_address":        {Telemetry: agentapi.Telemetry{StatsdAddress: ":8125"}},
	} {
		want := spec.Cluster{Options: options}
		if err := CheckConfiguration(released, want); err == nil || !strings.Contains(err.Why, name) {
			t.Errorf("0.3.0 with %s: got %v", name, err)
		}
		if err := CheckConfiguration(build.Own(), want); err != nil {
			t.Errorf("this version with %s: got %v", name, err)
		}
	}
}
