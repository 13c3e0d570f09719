// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A node's stores may be on local SSDs (machines.Node.DataDisk). They are created with the machine, blank after a stop,
// and deleted with the machine. Such a store has no disk resource that could be lost, and the agent recreates it on a
// blank SSD. The side disk is still a persistent disk, and carries the labels that must outlive the machine.
//
// The choice between a persistent disk and local SSDs is fixed when the machine is created, so a change replaces the
// machine. The node's previous persistent disk is kept until the node is healthy without it (Platform.Clean).

// ssds describes how many local SSDs a machine series supports, from Google's documentation. counts lists the valid
// numbers, and least gives the minimum from a given vCPU count upward.
type ssds struct {
	counts []int
	least  []struct{ cpus, ssds int64 }
}

var localSSDs = map[string]ssds{
	"n1":  {counts: []int{1, 2, 3, 4, 5, 6, 7, 8, 16, 24}},
	"n2":  {counts: []int{1, 2, 4, 8, 16, 24}, least: []struct{ cpus, ssds int64 }{{12, 2}, {22, 4}, {42, 8}, {82, 16}}},
	"n2d": {counts: []int{1, 2, 4, 8, 16, 24}, least: []struct{ cpus, ssds int64 }{{32, 2}, {64, 4}, {96, 8}}},
	"c2":  {counts: []int{1, 2, 4, 8}, least: []struct{ cpus, ssds int64 }{{16, 2}, {30, 4}, {60, 8}}},
	"c2d": {counts: []int{1, 2, 4, 8}, least: []struct{ cpus, ssds int64 }{{32, 2}, {56, 4}, {112, 8}}},
}

var (
	errNoSSD   = errors.New("it supports no local SSDs, or fewer than the node has stores")
	errSSDSize = errors.New("a local SSD has 375 GB")
	errData    = errors.New("a node's data disk type must be local-ssd or unset")
)

// bundlesSSDs reports whether a machine type has bundled local SSDs, such as c3-standard-8-lssd or
// z3-highmem-14-standardlssd.
func bundlesSSDs(machineType string) bool { return strings.HasSuffix(machineType, "lssd") }

// ssdsToRequest returns how many local SSDs to request so that a machine has at least n, or 0 if its type bundles them. ok is
// false if the type does not support that many.
func ssdsToRequest(machineType string, n int) (ask int, ok bool) {
	if bundlesSSDs(machineType) {
		return 0, true
	}
	series, cpus := machine(machineType)
	of := localSSDs[series]
	for _, l := range of.least {
		if cpus >= l.cpus {
			n = max(n, int(l.ssds))
		}
	}
	i := slices.IndexFunc(of.counts, func(count int) bool { return count >= n })
	if i < 0 {
		return 0, false
	}
	return of.counts[i], true
}

// checkSSDs rejects stores that do not fit on a local SSD.
func (c Config) checkSSDs(p platform.Cluster) problems {
	var all problems
	for _, n := range p.Nodes {
		for i, s := range p.Stores {
			if gb := gigabytes(s.SizeBytes); c.Nodes[n.Name].Local() && gb > machines.LocalSSDGB {
				all.add(nodeError{n.Name, &problem.Cause{What: fmt.Sprintf("a store of %d GB on a local SSD", gb), Err: errSSDSize,
					Next: fmt.Sprintf("Configure at most %d GB in stores[%d].disk, or keep the node on a persistent disk.", machines.LocalSSDGB, i)}})
			}
		}
	}
	return all
}

// local reports whether the node's stores are on local SSDs.
func (i instance) local() bool { return i.labels[labelData] == machines.LocalSSD }

// dataOn names the kind of disk that holds the node's data, for messages.
func (i instance) dataOn() string {
	if i.local() {
		return "local SSD"
	}
	return "persistent disk"
}

// blanked reports whether a node on local SSDs has evidently lost its data, because its machine is stopped or was
// deleted.
func blanked(want wantedNode, machine *instance, disks map[string]disk) bool {
	if !want.instance.local() {
		return false
	}
	if machine != nil {
		return machine.stopped()
	}
	return want.known || disks[sideRole].used
}

// surplus returns actions that delete the persistent disks of stores that have moved to local SSDs.
func surplus(want wantedNode, machine *instance, disks map[string]disk) []action {
	if !want.instance.local() {
		return nil
	}
	e := evidence{ground: converted, onLocalSSD: machine != nil && machine.local() && machine.status == "RUNNING"}
	var out []action
	for _, role := range slices.Sorted(maps.Keys(disks)) {
		if role != bootRole && role != sideRole {
			out = append(out, action{do: deleteDisk, name: disks[role].name, why: "once the node is a full member without it", disk: disks[role], evidence: e})
		}
	}
	return out
}

// asWas resets the wanted node to the kind of data disk that its previous machine had.
func (n *wantedNode) asWas(was instance, disks []disk) {
	if n.instance.local() == was.local() {
		return
	}
	n.instance.labels = with(n.instance.labels, labelData, was.labels[labelData])
	if !was.local() {
		delete(n.instance.labels, labelData)
	}
	n.disks, n.instance.disks, n.instance.ssds = nil, nil, 0
	if was.local() && !bundlesSSDs(was.machineType) {
		n.instance.ssds = was.ssds
	}
	for _, a := range was.disks {
		if i := slices.IndexFunc(disks, func(d disk) bool { return d.name == a.disk && d.node() == n.name }); !a.boot && i >= 0 {
			n.disks = append(n.disks, disks[i])
			n.instance.disks = append(n.instance.disks, attachment{device: a.device, disk: a.disk})
		}
	}
}
