// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestSpeed(t *testing.T) {
	for _, tc := range []struct {
		kind    DiskKind
		gb      int64
		machine string
		want    Speed
	}{
		{DiskKind{Type: "pd-standard"}, 500, "", Speed{750, 60}},
		{DiskKind{Type: "pd-balanced"}, 100, "", Speed{3600, 168}},
		{DiskKind{Type: "pd-ssd"}, 100, "", Speed{9000, 288}},
		{DiskKind{Type: "pd-ssd"}, 10000, "", Speed{100000, 1200}},
		// The machine type's limit applies if it is known.
		{DiskKind{Type: "pd-ssd"}, 10000, "n2-standard-4", Speed{15000, 240}},
		{DiskKind{Type: "pd-balanced"}, 10000, "c3-standard-22", Speed{20000, 1200}},
		{DiskKind{Type: "pd-ssd"}, 10000, "e2-medium", Speed{100000, 1200}},
		{DiskKind{Type: "hyperdisk-balanced"}, 100, "", Speed{3600, 290}},
		{DiskKind{Type: "hyperdisk-balanced"}, 4, "", Speed{2000, 146}},
		{DiskKind{Type: "hyperdisk-balanced", IOPS: 3000, ThroughputMiBs: 140}, 100, "", Speed{3000, 140}},
		{DiskKind{Type: "hyperdisk-balanced", IOPS: 50000, ThroughputMiBs: 1000}, 200, "c3-standard-4", Speed{25000, 400}},
		{DiskKind{Type: "hyperdisk-balanced", IOPS: 50000, ThroughputMiBs: 1000}, 200, "c3-standard-8-lssd", Speed{50000, 800}},
		{DiskKind{Type: "pd-extreme", IOPS: 5000}, 500, "", Speed{5000, 0}},
		{DiskKind{Type: "hyperdisk-throughput"}, 2048, "", Speed{0, 180}},
	} {
		if got := SpeedOf(tc.kind, tc.gb, tc.machine); got != tc.want {
			t.Errorf("%s on %q: %+v, want %+v", KindText(tc.kind, tc.gb), tc.machine, got, tc.want)
		}
	}
}

func TestCheckDisk(t *testing.T) {
	hdb := func(iops, throughput int64) DiskKind {
		return DiskKind{Type: "hyperdisk-balanced", IOPS: iops, ThroughputMiBs: throughput}
	}
	for _, tc := range []struct {
		kind DiskKind
		gb   int64
		want error
	}{
		{DiskKind{Type: "pd-ssd"}, 10, nil},
		{DiskKind{Type: "pd-ssd"}, 9, errSize},
		{DiskKind{Type: "pd-ssd"}, 64*tib + 1, errSize},
		{DiskKind{Type: "pd-ssd", IOPS: 3000}, 100, ErrNotProvisionable},
		{DiskKind{Type: "pd-balanced", ThroughputMiBs: 140}, 100, ErrNotProvisionable},
		{DiskKind{Type: "pd-extreme", ThroughputMiBs: 140}, 500, ErrNotProvisionable},
		{DiskKind{Type: "pd-extreme", IOPS: 2499}, 500, errProvision},
		{DiskKind{Type: "pd-extreme", IOPS: 2500}, 500, nil},
		{hdb(0, 0), 4, nil},
		{hdb(3000, 140), 100, nil},
		{hdb(2999, 0), 100, errProvision},
		{hdb(2000, 140), 4, nil}, // at this size, 500 IOPS per GB is below the minimum of 3000
		{hdb(2001, 0), 4, errProvision},
		{hdb(50000, 0), 100, nil},
		{hdb(50001, 0), 100, errProvision},
		{hdb(160000, 2400), 400, nil},
		{hdb(3000, 750), 100, nil},
		{hdb(3000, 751), 100, errProvision},  // at most a quarter of the IOPS
		{hdb(50000, 195), 100, errProvision}, // at least 1/256 of the IOPS
		{DiskKind{Type: "hyperdisk-throughput", ThroughputMiBs: 181}, 2048, errProvision},
		{DiskKind{Type: "hyperdisk-throughput", IOPS: 100}, 2048, ErrNotProvisionable},
		{DiskKind{Type: "local-ssd"}, 375, errLocal},
		{DiskKind{Type: "pd-sdd"}, 100, errType},
	} {
		if err := checkDisk(tc.kind, "stores[0].disk", tc.gb); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", KindText(tc.kind, tc.gb), err, tc.want)
		}
	}
}

// A side disk needs 25 GiB and a tenth of the data disk's effective performance.
func TestCheckSide(t *testing.T) {
	for _, tc := range []struct {
		name    string
		side    DiskKind
		sideGB  int64
		data    DiskKind
		dataGB  int64
		machine string
		want    error
		next    string
	}{
		{"small", DiskKind{Type: "pd-ssd"}, 24, DiskKind{Type: "pd-ssd"}, 100, "n2-standard-4", ErrSideSmall, "Make it 25 GB or larger."},
		{"enough", DiskKind{Type: "pd-ssd"}, 25, DiskKind{Type: "pd-ssd"}, 1000, "", nil, ""},
		{"slow", DiskKind{Type: "pd-balanced"}, 25, DiskKind{Type: "pd-ssd"}, 2000, "", errSideSlow,
			"The data disk sustains 66000 on a , so 6600 are needed. Provision them, or use a faster type or a larger disk."},
		// The machine type caps the data disk's performance.
		{"slow, and so is the machine", DiskKind{Type: "pd-balanced"}, 25, DiskKind{Type: "pd-ssd"}, 2000, "n2-standard-4", nil, ""},
		{"the default", DiskKind{Type: "hyperdisk-balanced"}, 25, DiskKind{Type: "hyperdisk-balanced", IOPS: 30000, ThroughputMiBs: 1400}, 100, "", nil, ""},
		{"too many IOPS", DiskKind{Type: "hyperdisk-balanced", IOPS: 3000, ThroughputMiBs: 140}, 25, DiskKind{Type: "hyperdisk-balanced", IOPS: 30010, ThroughputMiBs: 140}, 100, "", errSideSlow,
			"The data disk sustains 30010 on a , so 3001 are needed. Provision them, or use a faster type or a larger disk."},
		{"too much throughput", DiskKind{Type: "hyperdisk-balanced", IOPS: 3000, ThroughputMiBs: 140}, 25, DiskKind{Type: "hyperdisk-balanced", IOPS: 6000, ThroughputMiBs: 1401}, 100, "", errSideSlow,
			"The data disk sustains 1401 on a , so 141 are needed. Provision them, or use a faster type or a larger disk."},
	} {
		err := checkSide(tc.side, tc.sideGB, tc.data, tc.dataGB, tc.machine)
		if !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", tc.name, err, tc.want)
		}
		if e, ok := errors.AsType[*problem.Cause](err); ok && e.Next != tc.next {
			t.Errorf("%s: %s", tc.name, cmp.Diff(tc.next, e.Next))
		}
	}
}

// Names are stable, within the length limit, and distinct for distinct inputs.
func TestNames(t *testing.T) {
	long := "a-name-that-is-much-longer-than-there-is-room-for-in-a-name-on"
	seen := map[string]bool{}
	for _, node := range []string{"a", "b", long, long + "2"} {
		for _, cluster := range []string{"orders", long} {
			for _, role := range []string{BootRole, SideRole, DataRole(0), DataRole(998)} {
				name := DiskName(cluster, node, role)
				if len(name) > MaxName || !NamePattern.MatchString(name) || seen[name] {
					t.Errorf("disk %q of %s/%s", name, cluster, node)
				}
				seen[name] = true
			}
		}
	}
	for name, want := range map[string]string{
		DiskName("orders", "a", SideRole): "orders-a-side",
		NetworkTag("orders"):              "holdfast-orders",
		InstanceName("orders", long):      "orders-a-name-that-is-much-longer-than-there-df19f36d",
	} {
		if name != want {
			t.Errorf("got %s, want %s: existing clusters would no longer be found", name, want)
		}
	}
}

// TestAskSSDs checks that a machine gets the smallest number of local SSDs that its type supports and that covers its
// stores.
func TestAskSSDs(t *testing.T) {
	for _, tc := range []struct {
		machineType string
		stores, ask int
		ok          bool
	}{
		{"n2-standard-4", 1, 1, true}, {"n2-standard-4", 3, 4, true}, {"n2-standard-16", 1, 2, true}, {"n2-highmem-96", 1, 16, true},
		{"n1-standard-8", 3, 3, true}, {"n2d-standard-16", 1, 1, true}, {"n2d-standard-32", 1, 2, true}, {"c2-standard-60", 1, 8, true},
		{"c3-standard-8-lssd", 2, 0, true}, {"z3-highmem-14-standardlssd", 1, 0, true},
		{"c3-standard-8", 1, 0, false}, {"e2-standard-4", 1, 0, false}, {"n4-standard-4", 1, 0, false}, {"c2-standard-4", 9, 0, false},
	} {
		if ask, ok := ssdsToRequest(tc.machineType, tc.stores); ask != tc.ask || ok != tc.ok {
			t.Errorf("%s with %d stores: %d, %t", tc.machineType, tc.stores, ask, ok)
		}
	}
}
