// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A node's stores may be on local SSDs (machines.Node.DataDisk). They are created with the machine, blank after a stop,
// and deleted with the machine. Such a store has no disk resource that could be lost, and the agent recreates it on a
// blank SSD. The side disk is still a persistent disk, and carries the labels that must outlive the machine.
//
// The choice between a persistent disk and local SSDs is fixed when the machine is created, so a change replaces the
// machine. The node's previous persistent disk is kept until the node is healthy without it (Platform.Clean).

// These errors explain why a node cannot use local SSDs.
var (
	ErrNoSSD   = errors.New("it supports no local SSDs, or fewer than the node has stores")
	ErrSSDSize = errors.New("a local SSD has 375 GB")
	ErrData    = errors.New("a node's data disk type must be local-ssd or unset")
)

// CheckSSDs rejects stores that do not fit on a local SSD.
func (c Config) CheckSSDs(p platform.Cluster) Problems {
	var all Problems
	for _, n := range p.Nodes {
		for i, s := range p.Stores {
			if gb := gigabytes(s.SizeBytes); c.Nodes[n.Name].Local() && gb > machines.LocalSSDGB {
				all.Add(platform.NodeError{Node: n.Name, Err: &problem.Cause{What: fmt.Sprintf("a store of %d GB on a local SSD", gb), Err: ErrSSDSize,
					Next: fmt.Sprintf("Configure at most %d GB in stores[%d].disk, or keep the node on a persistent disk.", machines.LocalSSDGB, i)}})
			}
		}
	}
	return all
}

// Local reports whether the node's stores are on local SSDs.
func (i Instance) Local() bool { return i.Labels[LabelData] == machines.LocalSSD }

// dataOn names the kind of disk that holds the node's data, for messages.
func (i Instance) dataOn() string {
	if i.Local() {
		return "local SSD"
	}
	return "persistent disk"
}

// blanked reports whether a node on local SSDs has evidently lost its data, because its machine is stopped or was
// deleted.
func blanked(want WantedNode, machine *Instance, disks map[string]Disk) bool {
	if !want.Instance.Local() {
		return false
	}
	if machine != nil {
		return machine.Stopped()
	}
	return want.Known || disks[SideRole].Used
}

// surplus returns actions that delete the persistent disks of stores that have moved to local SSDs.
func surplus(want WantedNode, machine *Instance, disks map[string]Disk) []Action {
	if !want.Instance.Local() {
		return nil
	}
	e := Evidence{Ground: Converted, OnLocalSSD: machine != nil && machine.Local() && machine.Status == "RUNNING"}
	var out []Action
	for _, role := range slices.Sorted(maps.Keys(disks)) {
		if role != BootRole && role != SideRole {
			out = append(out, Action{Do: DeleteDisk, Name: disks[role].Name, Why: "once the node is a full member without it", Disk: disks[role], Evidence: e})
		}
	}
	return out
}

// RestoreDataDisks resets the wanted node to the kind of data disk that its previous machine had.
func (n *WantedNode) RestoreDataDisks(was Instance, disks []Disk) {
	if n.Instance.Local() == was.Local() {
		return
	}
	n.Instance.Labels = With(n.Instance.Labels, LabelData, was.Labels[LabelData])
	if !was.Local() {
		delete(n.Instance.Labels, LabelData)
	}
	n.Disks, n.Instance.Disks, n.Instance.SSDs = nil, nil, 0
	if was.Local() && !hardware.BundlesSSDs(was.MachineType) {
		n.Instance.SSDs = was.SSDs
	}
	for _, a := range was.Disks {
		if i := slices.IndexFunc(disks, func(d Disk) bool { return d.Name == a.Disk && d.Node() == n.Name }); !a.Boot && i >= 0 {
			n.Disks = append(n.Disks, disks[i])
			n.Instance.Disks = append(n.Instance.Disks, Attachment{Device: a.Device, Disk: a.Disk})
		}
	}
}
