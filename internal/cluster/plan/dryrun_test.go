// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestDryRun checks that the agents' pending operations and rejections become warnings, ordered by node.
func TestDryRun(t *testing.T) {
	op := func(part, text string) agentapi.Pending {
		return agentapi.Pending{Operations: []agentapi.Operation{{Part: part, Text: text}}}
	}
	got := DryRun(observe.Pending{"b": op("provision", "run step tune: it was never done"), "a": op("disks", "make ext4 on /dev/sdb"),
		"c": {Problems: []agentapi.Problem{{What: "no disk fits", Why: "all are too small", Next: "Add one."},
			{What: "the backup directory is missing", Why: "/backup is not there", Next: "Make it.", Beside: true}}}},
		map[string]error{"d": &problem.Cause{What: "the disks are refused", Why: "none fits", Next: "Add one."}}, Operations{{Node: "a", Text: "grow disk x"}})
	want := []problem.Error{
		{What: "An agent rejects this change", Why: "node d: the disks are refused: none fits", Next: "Add one."},
		{What: "An apply would fail", Why: "node c: no disk fits: all are too small. Add one.", Next: "Fix this first. This step changed nothing."},
		{What: "Part of the configuration will not work", Why: "node c: the backup directory is missing: /backup is not there. Make it.", Next: "The apply will succeed. You can fix the problem before or after it."},
		{What: "This change modifies machines", Why: "This apply runs these operations on the machines:\n  node a: grow disk x\n  node a: disks: make ext4 on /dev/sdb\n  node b: provision: run step tune: it was never done"},
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(problem.Error{}, "Err")); diff != "" {
		t.Error(diff)
	}
	if got := DryRun(observe.Pending{"a": {}}, nil, nil); got != nil {
		t.Errorf("nothing pending: got %v, want no warnings", got)
	}
}
