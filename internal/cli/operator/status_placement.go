// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// printPlacement writes the leader placement of each partition with several voters, as its leader reports it.
func printPlacement(out io.Writer, nodes []nodeStatus, now time.Time) error {
	var text strings.Builder
	leaderOf := leaders(nodes)
	for _, n := range nodes {
		for _, p := range n.Partitions() {
			if p.Placement != nil && len(p.Placement.Voters) > 1 && leaderOf[p.Name] == n.Name {
				describePlacement(&text, p.Name, p.Placement, now)
			}
		}
	}
	_, err := io.WriteString(out, text.String())
	return err
}

func describePlacement(text *strings.Builder, partition string, p *api.LeaderPlacement, now time.Time) {
	fmt.Fprintf(text, "\nleader placement of %s: %s", partition, p.Mode)
	if p.PreferredLocality != "" {
		fmt.Fprintf(text, ", prefers %s", p.PreferredLocality)
	}
	var voters []string
	for _, v := range p.Voters {
		cell := v.ID + " unknown"
		if v.QuorumLatencyMS > 0 {
			cell = fmt.Sprintf("%s %.1f ms", v.ID, v.QuorumLatencyMS)
		}
		if v.Ineligible != "" {
			cell += " (" + v.Ineligible + ")"
		}
		voters = append(voters, cell)
	}
	fmt.Fprintf(text, "\n  quorum latency: %s\n", strings.Join(voters, ", "))
	if p.Decision != "" {
		fmt.Fprintf(text, "  decision: %s\n", p.Decision)
	}
	if m := p.LastMove; m != nil {
		fmt.Fprintf(text, "  last move: %s to %s, %v ago (%s)\n", m.From, m.To, max(now.Sub(m.At), 0).Truncate(time.Second), m.Reason)
	}
}
