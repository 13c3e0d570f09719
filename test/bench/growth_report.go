// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"io"
	"text/tabwriter"
)

// growthReport compares the cost of each full job with the cost of a tenth of that job.
type growthReport struct {
	Machine machine     `json:"machine"`
	Rows    []growthRow `json:"growths"`
}

type growthRow struct {
	Name  string `json:"name"`
	Tenth grown  `json:"tenth"`
	Whole grown  `json:"whole"`
}

func (r *growthReport) writeText(w io.Writer) error {
	fmt.Fprintf(w, "1 node; Linux %s, %d CPUs shared by the node and the load\n", r.Machine.Kernel, r.Machine.Processors)
	fmt.Fprint(w, "Memory is the peak of the process. A start is complete when the node returns the last key.\n\n")
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(t, "grows\tkeys\tbytes\twrites\tclients\twrites/s\tp50\t÷ append\tp99\tmax\tCPU/write\tmemory\tdisk\tstart\tits memory\t")
	for _, row := range r.Rows {
		a, b := row.Whole, row.Tenth
		for _, g := range []grown{b, a} {
			c := g.Write
			fmt.Fprintf(t, "%s\t%d\t%d\t%d\t%d\t%.0f\t%s\t%s\t%s\t%s\t%s\t%dMB\t%dMB\t%s\t%dMB\t\n", row.Name, g.Keys, g.ValueSize, g.Writes, g.Clients,
				c.Throughput, short(c.P50), ratio(c.P50, g.Bare.P50), short(c.P99), short(c.Max), short(c.NodeCPU), g.Memory/1e6, g.Disk/1e6, short(g.Start), g.StartMemory/1e6)
		}
		fmt.Fprintf(t, "\t\t\t\tratio\t%s\t%s\t\t%s\t%s\t%s\t%s\t%s\t%s\t%s\t\n", ratio(a.Write.Throughput, b.Write.Throughput),
			ratio(a.Write.P50, b.Write.P50), ratio(a.Write.P99, b.Write.P99), ratio(a.Write.Max, b.Write.Max), ratio(a.Write.NodeCPU, b.Write.NodeCPU),
			ratio(a.Memory, b.Memory), ratio(a.Disk, b.Disk), ratio(a.Start, b.Start), ratio(a.StartMemory, b.StartMemory))
	}
	return t.Flush()
}
