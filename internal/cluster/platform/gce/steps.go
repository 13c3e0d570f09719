// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// impacts are those of actions that run while the other machines are changed too.
var impacts = map[verb]platform.Impact{
	waitDisk: platform.Waits, waitInstance: platform.Waits,
	startInstance: platform.Starts, resumeInstance: platform.Starts,
	createInstance: platform.Creates,
}

// steps returns the task's actions as a plan shows them. serial is set if the task stops a machine.
func (t task) steps(serial bool) []platform.Step {
	var out []platform.Step
	for _, a := range slices.Concat(t.stages...) {
		if a.quiet {
			continue
		}
		s := platform.Step{Text: a.String(), Impact: impacts[a.do], Irreversible: a.do == deleteDisk || a.do == growDisk || a.grows}
		switch {
		case serial && t.replaces():
			s.Impact = platform.Replaces
		case serial:
			s.Impact = platform.Stops
		}
		out = append(out, s)
	}
	return out
}

// replaces reports whether the task deletes a machine.
func (t task) replaces() bool {
	return slices.ContainsFunc(slices.Concat(t.stages...), func(a action) bool { return a.do == deleteInstance })
}
