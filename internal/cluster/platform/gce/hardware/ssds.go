// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hardware

import (
	"slices"
	"strings"
)

// ssds describes how many local SSDs a machine series supports, from Google's documentation. The field counts lists the
// valid numbers. The field least gives the minimum number for machines with at least a given vCPU count.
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

// BundlesSSDs reports whether a machine type has bundled local SSDs, such as c3-standard-8-lssd or
// z3-highmem-14-standardlssd.
func BundlesSSDs(machineType string) bool { return strings.HasSuffix(machineType, "lssd") }

// SSDsToRequest returns how many local SSDs to request so that a machine has at least n, or 0 if its type bundles them. ok is
// false if the type does not support that many.
func SSDsToRequest(machineType string, n int) (ask int, ok bool) {
	if BundlesSSDs(machineType) {
		return 0, true
	}
	series, cpus := ParseMachineType(machineType)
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
