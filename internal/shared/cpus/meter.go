// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpus

import (
	"io/fs"
	"os"
	"runtime"
	"sync/atomic"
	"time"
)

// quotaLifetime is how long a quota is used before it is read again. Containers and services are resized while they run.
const quotaLifetime = time.Second

// A Meter has the quota of this process, and the CPU time that the process has used. It is safe for concurrent use.
type Meter struct {
	root   fs.FS
	groups []group
	cpus   int

	latest  atomic.Pointer[reading]
	reading atomic.Bool // a goroutine is replacing latest
}

type reading struct {
	quota Quota
	at    time.Time
}

var process atomic.Pointer[Meter]

// StartMeter makes ProcessMeter follow the process's cgroup. Only a program calls it, so that tests and simulations in virtual
// time do not depend on the quota of the machine that runs them.
func StartMeter() { process.Store(newMeter(os.DirFS("/"), runtime.NumCPU())) }

// ProcessMeter returns the meter of this process. Before StartMeter it is nil, which has no quota.
func ProcessMeter() *Meter { return process.Load() }

func newMeter(root fs.FS, cpus int) *Meter {
	m := &Meter{root: root, groups: groupsOf(root), cpus: cpus}
	m.refresh()
	return m
}

// Quota returns the lowest quota of the process's cgroup and its ancestors. It does not block: if its reading is old, it starts
// a goroutine that replaces it for later calls. An idle process thus reads nothing.
func (m *Meter) Quota() Quota {
	if m == nil {
		return Quota{}
	}
	latest := m.latest.Load()
	if time.Since(latest.at) >= quotaLifetime && !m.reading.Swap(true) {
		go m.refresh()
	}
	return latest.quota
}

func (m *Meter) refresh() {
	m.latest.Store(&reading{lowestQuota(m.root, m.groups, m.cpus), time.Now()})
	m.reading.Store(false)
}

// Used returns the CPU time of all threads since the process started. It is 0 on systems without cgroups.
func (m *Meter) Used() time.Duration { return usedTime() }
