// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"

// step returns the action as a plan shows it in a parallel task.
func (a Action) step() platform.Step {
	s := platform.Step{Text: a.String(), Impact: impacts[a.Do], Irreversible: a.Do == DeleteDisk || a.growsDisk(), Keeps: a.keeps()}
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

// keeps returns the values that the action cannot change. Linux may name the devices differently at every boot.
func (a Action) keeps() platform.DiskValues {
	switch {
	case a.growsDisk() && a.Disk.Role() == SideRole:
		return platform.DeviceNames | platform.StoreSizes
	case a.growsDisk() && a.Disk.Role() != BootRole:
		return platform.DeviceNames | platform.SideSize
	}
	switch a.Do {
	case GrowDisk, TuneDisk, LabelDisks, KeepDisk, TieDisk, SetRestart, SetLabels, SetTags, SetMetadata, ChangeLogin,
		Protect, Unprotect, ReserveAddress, ReleaseAddress, JoinGroup, SetAccount:
		return platform.AllDiskValues
	case StopInstance, StartInstance, RebootInstance, SetType:
		if a.Instance.Local() {
			return platform.SideSize
		}
		return platform.DiskSizes
	default:
		return 0
	}
}
