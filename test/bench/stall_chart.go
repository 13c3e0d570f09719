// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"html"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
)

// chartStep is the interval of a timeline.
const chartStep = 250 * time.Millisecond

// A moment describes the writes that were due in one chartStep.
type moment struct {
	slowest time.Duration // 0 if none was sent
	failed  bool
}

func timeline(ops []pace.Op, began time.Time) (all []moment) {
	for _, op := range ops {
		i := int(op.Due.Sub(began) / chartStep)
		all = append(all, make([]moment, max(0, i+1-len(all)))...)
		all[i].slowest, all[i].failed = max(all[i].slowest, op.Latency()), all[i].failed || op.Err != nil
	}
	return all
}

// The layout of a panel, in pixels. Its vertical axis has five powers of ten, from 1 ms.
const (
	panelWidth, panelHeight = 440.0, 290.0
	plotLeft, plotTop       = 56.0, 34.0
	plotWidth, plotHeight   = 370.0, 200.0
	decades                 = 5
)

var chartColors = map[string]string{ours: "#1f5fc4", atOnce: "#0c8f7e", disabled: "#7a8494", peers: "#c4620e"}

// writeChart draws write latency over time as SVG: a panel for each scenario with stalls, and a line for each system.
func (r *stallReport) writeChart(w io.Writer) error {
	var body strings.Builder
	var systems []string
	panels := 0
	for _, s := range r.scenarios {
		all := r.of(s)
		if len(s.stalls) == 0 || len(all) == 0 {
			continue
		}
		fmt.Fprintf(&body, "<g transform=\"translate(%.0f)\">\n", float64(panels)*panelWidth)
		drawPanel(&body, s, all)
		body.WriteString("</g>\n")
		panels++
		for _, runs := range all {
			if !slices.Contains(systems, runs.System) {
				systems = append(systems, runs.System)
			}
		}
	}
	x := plotLeft
	for _, system := range systems {
		fmt.Fprintf(&body, `<path d="M%.0f %.0fh20" stroke="%s" stroke-width="3"/><text x="%.0f" y="%.0f">%s</text>`+"\n",
			x, panelHeight-4, chartColors[system], x+26, panelHeight, named(system))
		x += 56 + 7*float64(len(named(system)))
	}
	fmt.Fprintf(&body, `<text x="%.0f" y="%.0f">× failed writes. Shaded: the stall.</text>`+"\n", x, panelHeight)
	_, err := fmt.Fprintf(w, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %.0f %.0f" font-family="sans-serif" font-size="12" fill="#1a212c">
<title>Slowest write in each %v</title>
<rect width="100%%" height="100%%" fill="#fff"/>
%s</svg>
`, float64(max(panels, 2))*panelWidth, panelHeight+14, chartStep, &body)
	return err
}

// drawPanel draws one run of each system: the run whose slowest write is the median of all runs.
func drawPanel(w *strings.Builder, s scenario, all []stallRuns) {
	x := func(t time.Duration) float64 { return plotLeft + plotWidth*min(float64(t)/float64(s.length()), 1) }
	y := func(latency time.Duration) float64 {
		return plotTop + plotHeight*(1-min(max(math.Log10(float64(latency)/float64(time.Millisecond)), 0), decades)/decades)
	}
	fmt.Fprintf(w, `<text x="%.0f" y="20" font-size="14" font-weight="bold">%s</text>`+"\n", plotLeft, html.EscapeString(strings.ToUpper(s.title[:1])+s.title[1:]))
	for _, stall := range all[0].typical.Stalls {
		fmt.Fprintf(w, `<rect x="%.1f" y="%.0f" width="%.1f" height="%.0f" fill="#fff1d6"/>`+"\n", x(stall.At), plotTop, x(stall.At+stall.Time)-x(stall.At), plotHeight)
	}
	for i, label := range [decades + 1]string{"1 ms", "10 ms", "100 ms", "1 s", "10 s", "100 s"} {
		at := plotTop + plotHeight*(1-float64(i)/decades)
		fmt.Fprintf(w, `<path d="M%.0f %.0fh%.0f" stroke="#e2e6eb"/><text x="%.0f" y="%.0f" text-anchor="end">%s</text>`+"\n", plotLeft, at, plotWidth, plotLeft-6, at+4, label)
	}
	for t, step := time.Duration(0), max(s.length()/4/(5*time.Second), 1)*5*time.Second; t <= s.length(); t += step {
		fmt.Fprintf(w, `<text x="%.1f" y="%.0f" text-anchor="middle">%.0f s</text>`+"\n", x(t), plotTop+plotHeight+18, t.Seconds())
	}
	for _, runs := range slices.Backward(all) { // Holdfast on top
		var line, failures strings.Builder
		command := "M"
		for i, m := range runs.typical.timeline {
			at := x(time.Duration(i) * chartStep)
			if m.slowest == 0 {
				command = "M"
				continue
			}
			fmt.Fprintf(&line, "%s%.1f %.1f", command, at, y(m.slowest))
			if command = "L"; m.failed {
				fmt.Fprintf(&failures, "M%.1f %.1fl6 6m0 -6l-6 6", at-3, y(m.slowest)-3)
			}
		}
		fmt.Fprintf(w, `<path d="%s%s" fill="none" stroke="%s" stroke-width="1.75" stroke-linejoin="round"/>`+"\n", &line, &failures, chartColors[runs.System])
	}
}
