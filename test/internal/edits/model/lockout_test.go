// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits/model"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// Servers can join and leave while the provider cannot reach one whose engine runs, whichever server leads.
func TestMembersChangeAroundLockedOutServer(t *testing.T) {
	const lockedOut = "a"
	for name, change := range map[string]struct {
		add    bool
		remove []string
	}{
		"add":            {add: true},
		"replace it":     {add: true, remove: []string{lockedOut}},
		"remove it":      {remove: []string{lockedOut}},
		"remove another": {remove: []string{"b"}},
		"remove both":    {remove: []string{lockedOut, "b"}},
	} {
		for _, leader := range []string{lockedOut, "b"} {
			t.Run(name+"/"+leader, func(t *testing.T) {
				virtual.Test(t, func(t *testing.T) {
					w := model.New(t, edits.SSH)
					apply(t, w, fiveVoters(), edits.Interruption{})
					w.Elect(leader)
					w.LockOut(lockedOut)

					next := fiveVoters()
					next.Values["timeouts.update"] = "10m"
					if change.add {
						next.Nodes["f"] = edits.Node{Role: edits.Voter, Machine: edits.Machine{Host: 6}}
					}
					for _, node := range change.remove {
						delete(next.Nodes, node)
					}
					apply(t, w, next, edits.Interruption{})
					if difference := w.Differs(next); difference != "" {
						t.Error(difference)
					}
				})
			})
		}
	}
}

// The only voters that can take over are leaving too.
func TestAllServersAreReplacedWhileLeaderIsLockedOut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		apply(t, w, edits.Initial(edits.SSH), edits.Interruption{})
		w.Elect("a")
		w.LockOut("a")

		next := edits.Initial(edits.SSH)
		next.Values["timeouts.update"] = "10m"
		clear(next.Nodes)
		for i, node := range []string{"d", "e", "f"} {
			next.Nodes[node] = edits.Node{Role: edits.Voter, Machine: edits.Machine{Host: 4 + i}}
		}
		apply(t, w, next, edits.Interruption{})
		if difference := w.Differs(next); difference != "" {
			t.Error(difference)
		}
	})
}

// No reachable voter could finish the change, so the apply must not begin it.
func TestNoServerJoinsWhileLeaderAndMajorityAreLockedOut(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		apply(t, w, edits.Initial(edits.SSH), edits.Interruption{})
		w.Elect("a")
		w.LockOut("a")
		w.LockOut("b")

		next := fiveVoters()
		delete(next.Nodes, "a")
		delete(next.Nodes, "b")
		if p := w.Plan(next); p.Refusal != "" {
			t.Fatal(p.Refusal)
		}
		o := w.Apply(edits.Interruption{})
		if !strings.Contains(o.Error, "neither a leader nor a majority") || o.Outage != "" {
			t.Errorf("got %+v, want a refusal without an outage", o)
		}
	})
}

func fiveVoters() edits.Config {
	c := edits.Initial(edits.SSH)
	c.Nodes["d"] = edits.Node{Role: edits.Voter, Machine: edits.Machine{Host: 4}}
	c.Nodes["e"] = edits.Node{Role: edits.Voter, Machine: edits.Machine{Host: 5}}
	return c
}
