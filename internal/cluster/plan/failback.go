// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A log stays on its side disk for up to a minute after the briefest pause of its data disk. No server is stopped in that time,
// but a plan does not refuse a change because of it: the apply waits.

// FailbackTime is how long a step waits for logs to return to data disks that respond. A disk that stalled repeatedly must be
// healthy for a minute, and first receives what the side disk has.
const FailbackTime = 3 * time.Minute

// Failback describes the failbacks that an apply can wait for, or returns the empty string.
func Failback(nodes []Node) string {
	var logs []string
	for _, n := range nodes {
		if len(n.FailingBack) > 0 {
			logs = append(logs, fmt.Sprintf("node %s (%s)", n.Name, strings.Join(n.FailingBack, ", ")))
		}
	}
	if len(logs) == 0 {
		return ""
	}
	return "wait for the log to fail back to its data disk on " + strings.Join(logs, ", ")
}

// AfterFailback returns the nodes without the failovers of those whose data disks are not stalled. It is for plans only.
func AfterFailback(nodes []Node) []Node {
	nodes = slices.Clone(nodes)
	for i := range nodes {
		if n := &nodes[i]; !n.Stalled {
			n.Findings = slices.DeleteFunc(slices.Clone(n.Findings), func(f health.Finding) bool { return f.Kind == health.FailedOver })
		}
	}
	return nodes
}
