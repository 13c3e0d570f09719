// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// An apply that restarts the agent remains the current apply in the new agent.
func TestApplyOutlivesAgent(t *testing.T) {
	dir := t.TempDir()
	next := func() *Agent {
		t.Helper()
		a := newAgent(Options{Dir: dir, Binary: "/bin/false", Logger: hclog.NewNullLogger()})
		if err := a.load(); err != nil {
			t.Fatal(err)
		}
		return a
	}
	say := func(a *Agent, c agentapi.Apply, want string) {
		t.Helper()
		if got, err := a.Apply(t.Context(), c); err != nil || got.ID != want {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
	a := next()
	say(a, agentapi.Apply{ID: "1", By: "ops@laptop"}, "1")
	a = next()
	say(a, agentapi.Apply{ID: "2"}, "1")
	say(a, agentapi.Apply{ID: "1", Over: true}, "")
	a = next()
	say(a, agentapi.Apply{ID: "2"}, "2")
}
