// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A series is one value in each of several runs.
type series struct {
	values []float64
	failed bool // a run had errors
}

// seriesOf is empty unless every run has the value, so that no median rests on fewer runs than its table states.
func seriesOf(runs []run, figure, system string) (s series) {
	for _, r := range runs {
		v, ok := r.Values[key(figure, system)]
		if !ok {
			return series{}
		}
		s.values, s.failed = append(s.values, v), s.failed || r.Errors[key(figure, system)] != ""
	}
	return s
}

// median returns the middle value, or the mean of the two middle ones. It is 0 for an empty series.
func (s series) median() float64 {
	n, sorted := len(s.values), slices.Sorted(slices.Values(s.values))
	if n == 0 {
		return 0
	}
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// over divides by the values of the same runs. It is empty if a divisor is missing or zero.
func (s series) over(divisor series) (ratios series) {
	if len(s.values) != len(divisor.values) || slices.Contains(divisor.values, 0) {
		return series{}
	}
	for i, v := range s.values {
		ratios.values = append(ratios.values, v/divisor.values[i])
	}
	return ratios
}

// overUnpaired divides by runs that took place at another time, so that no two runs belong together. It returns the lowest
// ratio of any two runs, the ratio of the medians, and the highest ratio. It is empty if over is.
func (s series) overUnpaired(divisor series) series {
	if len(s.over(divisor).values) == 0 {
		return series{}
	}
	return series{values: []float64{
		slices.Min(s.values) / slices.Max(divisor.values), s.median() / divisor.median(), slices.Max(s.values) / slices.Min(divisor.values),
	}}
}

// A unit is what follows a number.
type unit string

const (
	millis    unit = " ms" // shown in seconds from 1,000, and in microseconds below 0.1
	kilobytes unit = " kB"
	megabytes unit = " MB"
	times     unit = "×"
	plain     unit = ""
)

// scale returns the unit in which a value is shown, and the factor that converts to it.
func (u unit) scale(v float64) (shown unit, factor float64) {
	switch {
	case u == millis && v >= 1000:
		return " s", 1e-3
	case u == millis && v > 0 && v < 0.1:
		return " µs", 1e3
	}
	return u, 1
}

func (u unit) format(v float64) string {
	shown, factor := u.scale(v)
	return number(v*factor) + string(shown)
}

// cell returns the median, with the lowest and the highest run unless they look the same.
func (s series) cell(u unit) string {
	if len(s.values) == 0 {
		return "–"
	}
	text := u.format(s.median())
	_, factor := u.scale(s.median())
	if low, high := number(slices.Min(s.values)*factor), number(slices.Max(s.values)*factor); low != high {
		text += fmt.Sprintf(" (%s–%s)", low, high)
	}
	if s.failed {
		text += ", with errors"
	}
	return text
}

// number formats a value that is not negative with at most three significant digits, and with thousands separators.
func number(v float64) string {
	if v = significant(v, 3); v < 1000 {
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	digits := strconv.FormatFloat(math.Round(v), 'f', 0, 64)
	for i := len(digits) - 3; i > 0; i -= 3 {
		digits = digits[:i] + "," + digits[i:]
	}
	return digits
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// A table is a Markdown table, starting with its header.
type table [][]string

func (t table) String() string {
	var b strings.Builder
	for i, row := range t {
		b.WriteString("| " + strings.Join(row, " | ") + " |\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}

// compare returns a row's cells for Holdfast, its peer and their ratio.
func compare(title string, runs []run, figure string, u unit) []string {
	ours, theirs := seriesOf(runs, figure, holdfast), seriesOf(runs, figure, peer)
	return []string{title, ours.cell(u), theirs.cell(u), ours.over(theirs).cell(times)}
}

// limit returns the cell for a figure's physical limit.
func limit(runs []run, figure string, u unit) string {
	if s := seriesOf(runs, figure, ceiling); len(s.values) > 0 {
		return s.cell(u)
	}
	return seriesOf(runs, figure, floor).cell(u)
}

// condition returns a value of the setup.
func condition(runs []run, name string, u unit) string {
	return u.format(seriesOf(runs, name, setup).median())
}
