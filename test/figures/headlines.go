// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"strings"
)

// A headline is one figure of the README. Its sentence is the subject, the values of both systems, and a link to the
// section of the page on performance that has its method.
type headline struct {
	rec                    record
	step, figure           string
	unit                   unit
	subject, peer, section string
}

func (h headline) of(system string) series { return seriesOf(h.rec.Steps[h.step], h.figure, system) }

func (h headline) measured() bool {
	return len(h.of(holdfast).values) > 0 && len(h.of(peer).values) > 0
}

func (h headline) isTie() bool { return isTie(h.of(holdfast).over(h.of(peer))) }

func (h headline) String() string {
	show := func(s series) string {
		if s.failed {
			return h.unit.format(s.median()) + " with errors"
		}
		return h.unit.format(s.median())
	}
	comparison := "compared with"
	if h.isTie() {
		comparison = "which is about equal to"
	}
	return fmt.Sprintf("%s %s, %s %s for %s ([method](%s#%s)).",
		h.subject, show(h.of(holdfast)), comparison, show(h.of(peer)), h.peer, performancePage, h.section)
}

// headlines returns the two figures, which need not be measured.
func headlines(records map[string]record) []headline {
	const subject = "**While all data disks hang for 5 seconds,** the slowest write takes"
	stall := records["stall"]
	return []headline{
		{stall, "cluster", "slowest", millis, subject, stall.Etcd, "while-a-disk-hangs"},
		networkHeadline(records["regions"]),
	}
}

// networkHeadline shows where Holdfast has no advantage. It is the latency across regions, unless only the throughput is
// measured or is a tie.
func networkHeadline(rec record) headline {
	const (
		subject = "**Across three simulated regions,** where the network limits both systems, "
		section = "across-regions"
	)
	latency := headline{rec, "latency", result, millis, subject + "a write takes", rec.Etcd, section}
	rate := headline{rec, "few-clients", result, " writes per second", subject + "8 clients complete", rec.Etcd, section}
	if !latency.measured() || !latency.isTie() && rate.isTie() {
		return rate
	}
	return latency
}

// renderHeadlines returns the picture and the figures of the README, as far as they are measured.
func renderHeadlines(records map[string]record) string {
	var b strings.Builder
	if len(records["stall"].Steps) > 0 {
		fmt.Fprintf(&b, "![Write latency over time while data disks hang for 5 seconds, for Holdfast with and without side disks and for etcd.](%s)\n\n", chartFile)
		b.WriteString("The picture shows the slowest write in each 250 ms, on a logarithmic scale. All servers of a benchmark share one machine.\n\n")
	}
	for _, h := range headlines(records) {
		if h.measured() {
			fmt.Fprintf(&b, "- %v\n", h)
		}
	}
	if b.Len() == 0 {
		return "No figures are recorded. `make figures` measures this build, etcd and Consul, and writes the main results here."
	}
	return b.String()
}
