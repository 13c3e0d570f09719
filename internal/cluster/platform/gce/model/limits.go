// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
)

// CheckLimits validates all disks of a cluster against the limits of their types and the requirements for side disks.
func (c Config) CheckLimits(p platform.Cluster) Problems {
	var all Problems
	sideGB := gigabytes(p.SideDisk.SizeBytes)
	sound := true
	check := func(field string, k DiskKind, gb int64) {
		if err := hardware.CheckDisk(k, field, gb); err != nil {
			all.Add(err)
			sound = false
		}
	}
	for i, s := range p.Stores {
		check(fmt.Sprintf("stores[%d].disk", i), c.store(i), gigabytes(s.SizeBytes))
	}
	check("side_disk", c.SideDisk, sideGB)
	if !sound {
		return all
	}
	told := map[string]bool{}
	once := func(err error) { // most nodes share a machine type
		if err != nil && !told[err.Error()] {
			told[err.Error()] = true
			all.Add(err)
		}
	}
	for _, n := range p.Nodes {
		machineType := c.Nodes[n.Name].MachineType
		for i, s := range p.Stores {
			if n.Client {
				break
			}
			once(hardware.CheckSide(c.SideDisk, sideGB, c.store(i), gigabytes(s.SizeBytes), machineType))
		}
		for _, kind := range c.DiskTypes(p, n.Name) {
			once(hardware.CheckDiskSupported(kind, machineType))
		}
	}
	return all
}

// DiskTypes returns the disk types of a node's machine, excluding local SSDs.
func (c Config) DiskTypes(p platform.Cluster, node string) []string {
	n := c.Nodes[node]
	if IsClient(p, node) {
		return []string{c.BootDiskType(n.MachineType)}
	}
	kinds := []string{c.SideDisk.Type, c.BootDiskType(n.MachineType)}
	for i := range p.Stores {
		if !n.Local() {
			kinds = append(kinds, c.store(i).Type)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(kinds)))
}
