// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// hierarchies lists the possible roots of systemd's cgroups: cgroup v2, the v2 hierarchy in hybrid mode, and systemd's
// v1 hierarchy.
var hierarchies = []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd"}

// Processes returns the PIDs in a service's cgroup, including killed processes that systemd has abandoned because they
// are blocked on disk I/O.
func Processes(ctx context.Context, run Runner, name string) ([]int, error) {
	out, err := run.Run(ctx, "systemctl", "show", "--property=ControlGroup", "--", name)
	if err != nil {
		return nil, err
	}
	u, err := parseUnit(out)
	if err != nil {
		return nil, err
	}
	return processesOf(hierarchies, groupOf(u, name)), nil
}

// groupOf returns a unit's cgroup. systemd may no longer report the cgroup of an abandoned unit.
func groupOf(u unitState, name string) string {
	if u.group != "" {
		return u.group
	}
	return "/system.slice/" + name
}

func processesOf(hierarchies []string, group string) []int {
	var pids []int
	for _, h := range hierarchies {
		b, err := os.ReadFile(filepath.Join(h, group, "cgroup.procs"))
		if err != nil {
			continue // not in this hierarchy
		}
		for _, word := range strings.Fields(string(b)) {
			if pid, err := strconv.Atoi(word); err == nil && !slices.Contains(pids, pid) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}
