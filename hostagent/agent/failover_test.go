// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health/healthtest"
)

// TestFailoverProblems checks the problems reported for each state of a failover log. A healthy log has none.
func TestFailoverProblems(t *testing.T) {
	at := time.Date(2026, 11, 25, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		change func(*api.Failover)
		want   []string // parts of "what: why"
	}{
		"healthy":  {change: func(*api.Failover) {}},
		"disabled": {change: func(f *api.Failover) { *f = api.Failover{Mode: "disabled", Active: "primary", Sides: []api.Side{}} }},
		"disabled, and the disk hangs": {
			change: func(f *api.Failover) { *f = api.Failover{Mode: "disabled", Active: "primary", HungNS: 3e9} },
			want:   []string{"the data disk of /d1 hangs and blocks its log: it has not responded for 3s"},
		},
		"off by its settings": {change: func(f *api.Failover) { f.Off = "the threshold is above storage.max_sync_duration" }},
		"failed over": {
			change: func(f *api.Failover) {
				f.Active, f.LastSwitch = "secondary", &api.Switch{At: at, Reason: "an append took 100ms"}
			},
			want: []string{"the log of /d1 writes to the side disk /side: an append took 100ms"},
		},
		"the primary fails": {change: func(f *api.Failover) { f.PrimaryError = "input/output error" }, want: []string{"the data disk of /d1 is failing: input/output error"}},
		"not armed": {change: func(f *api.Failover) { f.Sides[0].Armed, f.Sides[0].Error = false, "read-only file system" },
			want: []string{"the log of /d1 cannot fail over to /side: read-only file system"}},
		"not armed, without an error": {change: func(f *api.Failover) { f.Sides[0].Armed = false },
			want: []string{"the log of /d1 cannot fail over to /side: the side disk is not armed"}},
		"the side hangs": {change: func(f *api.Failover) { f.Sides[0].Healthy = false }, want: []string{"the side disk /side does not respond in time"}},
		"the side fills": {change: func(f *api.Failover) {
			f.Sides[0].Alarm, f.Sides[0].JournalBytes, f.Sides[0].BudgetBytes = true, 80, 100
		}, want: []string{"the side disk /side is almost full: the log of /d1 uses 80 of 100 bytes"}},
		"no side disk":    {change: func(f *api.Failover) { f.Sides = nil }, want: []string{"the log of /d1 has no side disk to fail over to"}},
		"both disks hang": {change: func(f *api.Failover) { f.Active, f.Sides[0].Healthy = "secondary", false }, want: []string{"writes to the side disk", "the side disk /side does not respond"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := api.Store{Path: "/d1", Device: "/dev/sdb", MajMin: "8:16",
				Failover: api.Failover{Mode: "side-disk", Active: "primary", Sides: []api.Side{{Path: "/side", Armed: true, Healthy: true}}}}
			tc.change(&s.Failover)
			got := failoverProblems(&api.NodeStores{Stores: healthtest.Judged(s)})
			if len(got) != len(tc.want) {
				t.Fatalf("%+v", got)
			}
			for i, p := range got {
				if !strings.Contains(p.What+": "+p.Why, tc.want[i]) || p.Next == "" || p.At.IsZero() {
					t.Errorf("%+v, want %s", p, tc.want[i])
				}
			}
			if name == "failed over" && (!got[0].At.Equal(at) || !strings.Contains(got[0].Next, "/dev/sdb (8:16)")) {
				t.Errorf("%+v", got[0])
			}
		})
	}
}

// A side directory on the store's own device is reported once per store, with the device's name.
func TestSharedDevice(t *testing.T) {
	spec := twoStores()
	spec.Stores, spec.SideDisk, spec.WALFailover.Mode = spec.Stores[:1], &agentapi.SideDisk{Path: "/side"}, options.SideDisk
	st := &agentapi.Status{
		Stores: []agentapi.StoreStatus{{Path: "/d1", Device: "/dev/sda1", MajMin: "8:1"}},
		Side:   &agentapi.StoreStatus{Path: "/side", Device: "/dev/sda1", MajMin: "8:1"},
	}
	var at time.Time
	want := []agentapi.Problem{{
		What: "failover has no separate disk",
		Why:  "the store /d1 and its failover directory /side are both on device /dev/sda1: a stall would affect both",
		Next: "Put it on another disk, or set the mode to disabled.", Beside: true,
	}}
	if diff := cmp.Diff(want, sharedDevices(spec, st, at)); diff != "" {
		t.Error(diff)
	}
	st.Side.MajMin = "8:17"
	if got := sharedDevices(spec, st, at); len(got) > 0 {
		t.Errorf("on two devices: %+v", got)
	}
	// Until its disk is mounted, the directory is on the parent file system.
	st.Side.MajMin, st.Side.Mountpoint, spec.SideDisk.Disk = "8:1", "/", &agentapi.Disk{Mount: "/"}
	if got := sharedDevices(spec, st, at); len(got) != 1 {
		t.Errorf("mounted: %+v", got)
	}
	st.Side.Mountpoint, spec.SideDisk.Disk.Mount = "/", "/side"
	if got := sharedDevices(spec, st, at); len(got) > 0 {
		t.Errorf("not mounted: %+v", got)
	}
}
