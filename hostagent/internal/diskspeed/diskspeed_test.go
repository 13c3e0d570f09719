// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package diskspeed

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Only directories on dedicated disks are compared.
func TestOwnDisks(t *testing.T) {
	disk := &agentapi.Disk{}
	for _, tc := range []struct {
		name   string
		stores []agentapi.StoreSpec
		side   *agentapi.SideDisk
		want   []string
	}{
		{"no side", []agentapi.StoreSpec{{Path: "/d", Disk: disk}}, nil, nil},
		{"directories", []agentapi.StoreSpec{{Path: "/d"}}, &agentapi.SideDisk{Path: "/s"}, nil},
		{"a side in a directory", []agentapi.StoreSpec{{Path: "/d", Disk: disk}}, &agentapi.SideDisk{Path: "/s"}, nil},
		{"disks", []agentapi.StoreSpec{{Path: "/d", Disk: disk}}, &agentapi.SideDisk{Path: "/s", Disk: disk}, []string{"/d"}},
		{"devices", []agentapi.StoreSpec{{Path: "/d", Device: "/dev/a"}, {Path: "/e"}}, &agentapi.SideDisk{Path: "/s", Device: "/dev/b"}, []string{"/d"}},
	} {
		got, side := ownDisks(&agentapi.Spec{Stores: tc.stores, SideDisk: tc.side})
		if diff := cmp.Diff(tc.want, got); diff != "" || (side == "") != (len(tc.want) == 0) {
			t.Errorf("%s: %q, %s", tc.name, side, diff)
		}
	}
}

// A record applies to its devices regardless of their current mount points, numbers and names.
func TestRatesRecordOf(t *testing.T) {
	data, side := deviceID{UUID: "1", Name: "sda", Bytes: 10}, deviceID{Name: "sdb", Bytes: 5}
	rec := &ratesRecord{Data: []measured{{agentapi.DiskRate{Path: "/d", IOPS: 1}, data}}, Side: measured{agentapi.DiskRate{Path: "/s", IOPS: 2}, side}}
	for _, tc := range []struct {
		name       string
		data, side deviceID
		known      bool
	}{
		{"the same", data, side, true},
		{"another name, grown", deviceID{UUID: "1", Name: "sdc", Bytes: 20}, side, true},
		{"reformatted", deviceID{UUID: "2", Name: "sda", Bytes: 10}, side, false},
		{"another side", data, deviceID{Name: "sdb", Bytes: 6}, false},
		{"a side that was formatted", data, deviceID{UUID: "3", Name: "sdb", Bytes: 5}, false},
	} {
		got := rec.of([]rated{{"/d2", tc.data}}, rated{"/s2", tc.side})
		if (got != nil) != tc.known || got != nil && (got.Data[0].Path != "/d2" || got.Side.Path != "/s2" || got.Data[0].IOPS != 1) {
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
	if got := rec.of([]rated{{"/d", data}, {"/e", deviceID{UUID: "9"}}}, rated{"/s", side}); got != nil {
		t.Errorf("with an additional store: %+v", got)
	}
}

// Interference during one of two measurements is ignored.
func TestBestRates(t *testing.T) {
	m := func(iops, bandwidth float64) measured {
		return measured{DiskRate: agentapi.DiskRate{IOPS: iops, BandwidthBytes: bandwidth}}
	}
	got := (&ratesRecord{Data: []measured{m(100, 10)}, Side: m(5, 9)}).best(&ratesRecord{Data: []measured{m(90, 20)}, Side: m(50, 8)})
	if want := (&ratesRecord{Data: []measured{m(100, 20)}, Side: m(50, 9)}); !cmp.Equal(want, got) {
		t.Errorf("%+v", got)
	}
}

// A slow side disk is reported with both rates, but only if logs fail over to it.
func TestSlowSide(t *testing.T) {
	spec := &agentapi.Spec{Stores: []agentapi.StoreSpec{{Path: "/d", Device: "/dev/a"}}, SideDisk: &agentapi.SideDisk{Path: "/s", Device: "/dev/b"}}
	meter := &Meter{}
	meter.mu.rates.record = &ratesRecord{
		Data: []measured{{DiskRate: agentapi.DiskRate{Path: "/d", IOPS: 5000, BandwidthBytes: 2e8}}},
		Side: measured{DiskRate: agentapi.DiskRate{Path: "/s", IOPS: 499, BandwidthBytes: 2e8}},
	}
	rates, problems := meter.Status(spec)
	if rates == nil || rates.Enough || rates.Data[0].IOPS != 5000 || rates.Side.IOPS != 499 || len(problems) > 0 {
		t.Errorf("disabled: %+v %+v", rates, problems)
	}
	spec.WALFailover.Mode = options.SideDisk
	_, problems = meter.Status(spec)
	if len(problems) != 1 || !strings.Contains(problems[0].Why, "499") || !strings.Contains(problems[0].Why, "5000") || problems[0].Next == "" {
		t.Errorf("%+v", problems)
	}
	meter.mu.rates.record.Side.IOPS = 500
	if rates, problems := meter.Status(spec); !rates.Enough || len(problems) > 0 {
		t.Errorf("%+v %+v", rates, problems)
	}
	spec.SideDisk.Path = "/t"
	if rates, problems := meter.Status(spec); rates != nil || len(problems) > 0 {
		t.Errorf("another side: %+v %+v", rates, problems)
	}
}

// locked detects a held lock without acquiring it.
func TestLocked(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	check := func(want bool) {
		t.Helper()
		if got, err := locked(path); got != want || err != nil {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
	}
	check(false)
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	check(false)
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	check(true)
	if got, err := heldIn(strings.NewReader("1: POSIX  ADVISORY  WRITE 7 fe:01:99 0 EOF\n2: FLOCK  ADVISORY  WRITE 7 fe:01:98 0 EOF\n"), unix.Mkdev(0xfe, 1), 99); got || err != nil {
		t.Errorf("unrelated locks: %v, %v", got, err)
	}
}
