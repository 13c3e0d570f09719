// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"os"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// A condition is how much CPU time the nodes get.
type condition struct {
	name string
	// busyProcesses run beside the nodes and the load.
	busyProcesses int
	// halfCPU gives each node a cgroup with a quota of half a CPU.
	halfCPU bool
}

func (c condition) String() string { return c.name }

var conditions = []condition{{name: "idle"}, {name: "busy", busyProcesses: 2}, {name: "quota", halfCPU: true}}

// occupy starts the busy processes. The caller must call stop, even after an error.
func (c condition) occupy() (stop func(), err error) {
	var all []*harness.Process
	stop = func() {
		for _, p := range all {
			p.Kill()
		}
	}
	for range c.busyProcesses {
		p, err := harness.Start([]string{"sh", "-c", "while :; do :; done"}, harness.Options{Log: os.DevNull})
		if err != nil {
			return stop, err
		}
		all = append(all, p)
	}
	return stop, nil
}
