// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpus

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Quota is the CPU time that the threads of a cgroup may use together in each period. Once it is used up, the kernel stops all
// of them until the next period. The zero value is no quota.
type Quota struct{ Time, Period time.Duration }

// CPUs returns the quota as a number of CPUs. It must not be the zero value.
func (q Quota) CPUs() float64 { return float64(q.Time) / float64(q.Period) }

// A group is the directory of a cgroup, relative to the root file system.
type group struct {
	dir string
	v1  bool
}

// groupsOf returns the process's cgroup and its ancestors. In a container, the root of the hierarchy is the container's own
// cgroup, and the directories below it do not exist.
func groupsOf(root fs.FS) (groups []group) {
	for line := range strings.Lines(read(root, "proc/self/cgroup")) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		controllers := fields[1]
		v1 := slices.Contains(strings.Split(controllers, ","), "cpu")
		if controllers != "" && !v1 {
			continue
		}
		mount := "sys/fs/cgroup"
		if v1 {
			mount = "sys/fs/cgroup/cpu" // a link, if the hierarchy has several controllers
		}
		for dir := path.Clean("/" + fields[2]); ; dir = path.Dir(dir) {
			groups = append(groups, group{path.Join(mount, dir), v1})
			if dir == "/" {
				break
			}
		}
	}
	return groups
}

// lowestQuota returns the lowest quota of the groups. It ignores those that a process with this many CPUs cannot exceed.
func lowestQuota(root fs.FS, groups []group, cpus int) (lowest Quota) {
	limit := float64(cpus)
	for _, g := range groups {
		q := g.quota(root)
		if q != (Quota{}) && q.CPUs() < limit {
			lowest, limit = q, q.CPUs()
		}
	}
	return lowest
}

func (g group) quota(root fs.FS) Quota {
	if g.v1 {
		return parseQuota(read(root, g.dir+"/cpu.cfs_quota_us"), read(root, g.dir+"/cpu.cfs_period_us"))
	}
	quota, period, _ := strings.Cut(read(root, g.dir+"/cpu.max"), " ")
	return parseQuota(quota, period)
}

// parseQuota parses two numbers of microseconds. Without a quota, the first is -1 or "max".
func parseQuota(quota, period string) Quota {
	q := Quota{parseMicros(quota), parseMicros(period)}
	if q.Time == 0 || q.Period == 0 {
		return Quota{}
	}
	return q
}

// parseMicros returns 0 for anything but a positive number.
func parseMicros(text string) time.Duration {
	n, err := strconv.ParseUint(strings.TrimSpace(text), 10, 32)
	if err != nil {
		return 0
	}
	return time.Duration(n) * time.Microsecond
}

func read(root fs.FS, name string) string {
	b, _ := fs.ReadFile(root, name) // each of these files is optional
	return string(b)
}
