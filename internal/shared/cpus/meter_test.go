// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpus

import (
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

const (
	membership = "proc/self/cgroup"
	top        = "sys/fs/cgroup/"
	slice      = top + "system.slice/"
	unit       = slice + "holdfast.service/"
	inUnit     = "0::/system.slice/holdfast.service\n"
	ms         = time.Millisecond
)

func filesOf(texts map[string]string) fstest.MapFS {
	root := fstest.MapFS{}
	for name, text := range texts {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

func TestQuota(t *testing.T) {
	v1 := func(groups, dir, quota string) map[string]string {
		return map[string]string{membership: groups, top + dir + "/cpu.cfs_quota_us": quota, top + dir + "/cpu.cfs_period_us": "100000\n"}
	}
	for name, tc := range map[string]struct {
		files map[string]string
		want  Quota
	}{
		"no cgroups":     {nil, Quota{}},
		"no quota":       {map[string]string{membership: inUnit, unit + "cpu.max": "max 100000\n"}, Quota{}},
		"half a CPU":     {map[string]string{membership: inUnit, unit + "cpu.max": "50000 100000\n"}, Quota{50 * ms, 100 * ms}},
		"several CPUs":   {map[string]string{membership: inUnit, unit + "cpu.max": "250000 100000\n"}, Quota{250 * ms, 100 * ms}},
		"all CPUs":       {map[string]string{membership: inUnit, unit + "cpu.max": "400000 100000\n"}, Quota{}},
		"no period":      {map[string]string{membership: inUnit, unit + "cpu.max": "50000 0\n"}, Quota{}},
		"container":      {map[string]string{membership: "0::/\n", top + "cpu.max": "25000 100000\n"}, Quota{25 * ms, 100 * ms}},
		"lower ancestor": {map[string]string{membership: inUnit, unit + "cpu.max": "8000 10000\n", slice + "cpu.max": "50000 100000\n"}, Quota{50 * ms, 100 * ms}},
		"lower group":    {map[string]string{membership: inUnit, unit + "cpu.max": "2000 10000\n", slice + "cpu.max": "50000 100000\n"}, Quota{2 * ms, 10 * ms}},
		"v1":             {v1("4:memory:/\n1:cpu:/a\n0::/\n", "cpu/a", "50000\n"), Quota{50 * ms, 100 * ms}},
		"v1, no quota":   {v1("1:cpu:/a\n", "cpu/a", "-1\n"), Quota{}},
		"v1, container":  {v1("3:cpu,cpuacct:/docker/1f\n", "cpu", "150000\n"), Quota{150 * ms, 100 * ms}},
		"v1, cpuset":     {v1("3:cpuset:/a\n1:cpu:/\n", "cpu/a", "50000\n"), Quota{}},
	} {
		if got := newMeter(filesOf(tc.files), 4).Quota(); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}

// It fails if Quota does not start refresh.
func TestMeterFollowsAChangedQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		root := filesOf(map[string]string{membership: inUnit})
		m := newMeter(root, 4)
		for _, tc := range []struct {
			text string
			want Quota
		}{{"50000 100000", Quota{50 * ms, 100 * ms}}, {"max 100000", Quota{}}} {
			root[unit+"cpu.max"] = &fstest.MapFile{Data: []byte(tc.text)}
			time.Sleep(quotaLifetime)
			m.Quota()
			synctest.Wait()
			if got := m.Quota(); got != tc.want {
				t.Errorf("after %q: got %v, want %v", tc.text, got, tc.want)
			}
		}
	})
}

func TestNoQuotaBeforeStartMeter(t *testing.T) {
	if got := ProcessMeter().Quota(); got != (Quota{}) {
		t.Errorf("got %v", got)
	}
}

func FuzzQuota(f *testing.F) {
	f.Add("0::/a/../../b\n1:cpu,cpuacct:c\n", "4294967295 1")
	f.Add("0::/\n", "1 2")
	f.Fuzz(func(t *testing.T, groups, text string) {
		root := filesOf(map[string]string{membership: groups, top + "cpu.max": text, top + "cpu/cpu.cfs_quota_us": text, top + "cpu/cpu.cfs_period_us": text})
		got := newMeter(root, 4).Quota()
		if got != (Quota{}) && (got.Time <= 0 || got.Period <= 0 || got.CPUs() >= 4) {
			t.Errorf("got %v", got)
		}
	})
}
