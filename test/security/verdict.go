// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import (
	"fmt"
	"slices"
)

// A Record is what one program has done in a cell.
type Record struct {
	// Outcomes lacks the attempts that had no clear result. It has only the first server's start if that has failed.
	Outcomes map[Attempt]Outcome
	// Findings are those of Holdfast's status, as "KIND: TEXT".
	Findings []string
}

// An Outcome is the result of an attempt.
type Outcome struct {
	Allowed bool
	// Evidence is the response or the observation.
	Evidence string
}

// A Verdict is the result of a cell.
type Verdict struct {
	Violations []string
	// Excused has the rows of the differences that were observed.
	Excused []string
}

// Judge returns how Holdfast breaks these rules in a cell, unless one of the differences describes the case:
//
//  1. Each node starts if it does with Consul. One that exits would otherwise count as refused by the cluster.
//  2. No party achieves more than with Consul. If Consul does not start, no party achieves anything with it.
//  3. A party with every credential achieves as much as with Consul.
//  4. Its status reports each weakness of the cell.
//
// An attempt without a result is a violation too, and so is a properly configured node that does not work with Consul.
func Judge(c Cell, consul, holdfast Record, differences []Difference) (v Verdict) {
	report := func(format string, args ...any) { v.Violations = append(v.Violations, fmt.Sprintf(format, args...)) }
	consulRuns, holdfastRuns := consul.Outcomes[firstStart].Allowed, holdfast.Outcomes[firstStart].Allowed
	if !consulRuns && !c.Has(RPCIncomplete) {
		report("Consul does not start, so nothing was compared: %s", consul.Outcomes[firstStart].Evidence)
		return v
	}
	attempts := []Attempt{firstStart}
	if holdfastRuns {
		attempts = c.Attempts()
		for _, what := range c.Unreported(holdfast.Findings) {
			report("no finding reports %s: %q", what, holdfast.Findings)
		}
	}
	for _, a := range attempts {
		theirs, theirsKnown := consul.Outcomes[a]
		ours, oursKnown := holdfast.Outcomes[a]
		if !consulRuns {
			theirs, theirsKnown = consul.Outcomes[firstStart]
		}
		switch row := Excuse(differences, c, a, ours.Allowed); {
		case !oursKnown:
			report("%s: there is no result for Holdfast", a)
		case !theirsKnown:
			report("%s: there is no result for Consul", a)
		case consulRuns && a.isControl() && !theirs.Allowed:
			report("%s: the control fails with Consul (%s)", a, theirs.Evidence)
		case ours.Allowed == theirs.Allowed:
		case a.Action == Start && ours.Allowed && !a.entitled(): // running grants nothing
		case a.Action != Start && theirs.Allowed && !a.entitled():
		case row != "":
			v.Excused = append(v.Excused, row)
		case ours.Allowed:
			report("%s: Holdfast allows it, and Consul does not (%s)", a, theirs.Evidence)
		default:
			report("%s: Consul allows it, and Holdfast does not (%s)", a, ours.Evidence)
		}
	}
	v.Excused = slices.Compact(slices.Sorted(slices.Values(v.Excused)))
	return v
}

// Excuse returns the row of the difference that describes an outcome in Holdfast, or the empty string.
func Excuse(differences []Difference, c Cell, a Attempt, allowed bool) string {
	for _, d := range differences {
		if d.Allowed == allowed && d.applies(c, a) {
			return d.Row
		}
	}
	return ""
}
