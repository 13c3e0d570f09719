// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"

// step returns the action as a plan shows it in a parallel task.
func (a Action) step() platform.Step {
	s := platform.Step{Text: a.String(), Impact: impacts[a.Do], Irreversible: a.Do == DeleteDisk || a.growsDisk()}
	if a.Do == StopInstance && a.Instance.Local() {
		s.Text += ", which erases its local SSDs"
		s.Irreversible = true
	}
	if a.Do == RebootInstance && a.Instance.Local() { // its reason says that it may erase them
		s.Irreversible = true
	}
	return s
}

func (a Action) growsDisk() bool { return a.Do == GrowDisk || a.Grows }
