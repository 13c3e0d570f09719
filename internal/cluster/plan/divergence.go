// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/problem"
)

// Divergence warns if any node reports that the servers' data differs.
func Divergence(nodes observe.Nodes) []problem.Error {
	var lines []string
	for _, n := range nodes {
		if err := n.Quarantine(); err != nil {
			lines = append(lines, err.Error())
		}
		for _, p := range n.Partitions() {
			if !p.StateHash.Mismatch() {
				continue
			}
			for _, id := range p.StateHash.Diverged {
				lines = append(lines, fmt.Sprintf("partition %s: server %s differs from the majority", p.Name, id))
			}
			for _, id := range p.StateHash.Differing {
				lines = append(lines, fmt.Sprintf("partition %s: server %s differs from another server, and no majority agrees", p.Name, id))
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	slices.Sort(lines)
	return []problem.Error{{What: "Servers have different data", Why: strings.Join(slices.Compact(lines), "\n"),
		Next: "Run `holdfast status` for details. While a server is quarantined, an apply fails unless it replaces that store."}}
}
