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

// A node's stores may be on local SSDs (machines.Node.DataDisk). Those are a part of the machine: made with it, blank after
// a stop, gone with it. So the project has no disk of such a store that could be lost, and the agent makes the store anew on
// a blank one. Its side disk is a persistent disk like everybody's, and carries the labels that outlive the machine.
//
// Whether a node's data is on a persistent disk or on local SSDs is decided when its machine is made: a change replaces the
// machine. A persistent disk that the node had before is kept until the node is well without it (Platform.Clean).

// ssds say how many local SSDs a machine of a series takes, as Google's pages do: one of counts, and from a number of
// processors on no fewer than least.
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

// bringsSSDs tells whether a machine type comes with a number of local SSDs: c3-standard-8-lssd, z3-highmem-14-standardlssd.
func bringsSSDs(machineType string) bool { return strings.HasSuffix(machineType, "lssd") }

// askSSDs is how many local SSDs a machine of a type is asked for so that it has n; 0 where the type brings its own. ok is
// false where it takes none, or not so many.
func askSSDs(machineType string, n int) (ask int, ok bool) {
	if bringsSSDs(machineType) {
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

// checkSSDs refuses stores that are larger than the local SSDs that they are to be on.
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

// local tells whether the stores of the machine's node are on local SSDs.
func (i instance) local() bool { return i.labels[labelData] == machines.LocalSSD }

// dataOn says in words where the data of the machine's node is.
func (i instance) dataOn() string {
	if i.local() {
		return "local SSD"
	}
	return "persistent disk"
}

// blanked tells whether the data of a node on local SSDs is gone, as far as the project shows it: its machine is stopped, or
// it had one and has none.
func blanked(want wantedNode, machine *instance, disks map[string]disk) bool {
	if !want.instance.local() {
		return false
	}
	if machine != nil {
		return machine.stopped()
	}
	return want.known || disks[sideRole].used
}

// surplus deletes the persistent disks of stores that are on local SSDs now.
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

// asWas has a wanted node keep its data where its machine had it.
func (n *wantedNode) asWas(was instance, disks []disk) {
	if n.instance.local() == was.local() {
		return
	}
	n.instance.labels = with(n.instance.labels, labelData, was.labels[labelData])
	if !was.local() {
		delete(n.instance.labels, labelData)
	}
	n.disks, n.instance.disks, n.instance.ssds = nil, nil, 0
	if was.local() && !bringsSSDs(was.machineType) {
		n.instance.ssds = was.ssds
	}
	for _, a := range was.disks {
		if i := slices.IndexFunc(disks, func(d disk) bool { return d.name == a.disk && d.node() == n.name }); !a.boot && i >= 0 {
			n.disks = append(n.disks, disks[i])
			n.instance.disks = append(n.instance.disks, attachment{device: a.device, disk: a.disk})
		}
	}
}
