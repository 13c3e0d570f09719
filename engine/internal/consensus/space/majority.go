// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package space

import (
	"math"
	"slices"
)

// A Report is what a server tells the others about its space, in bytes.
type Report struct {
	// Spare and Capacity are those of its Budget.
	Spare    int64 `json:"spare"`
	Capacity int64 `json:"capacity"`
	// Room is how many bytes of entries its log can take on either disk, and still store deletions.
	Room int64 `json:"room"`
}

// Report returns the report of a server whose journal has a capacity and a usage, which are 0 if it cannot fail over.
// Half of the journal is kept for deletions. It counts only once the data disk is full, so that it cannot hide one that fills.
func (b Budget) Report(journal, used int64) Report {
	r := Report{Spare: b.Spare, Capacity: b.Capacity, Room: b.Room}
	if b.Full {
		r.Room = max(r.Room, journal/2-used)
	}
	return r
}

// A Follower is another voter as its leader sees it. One that reports nothing is assumed to have space.
type Follower struct {
	Name string
	// Absent means that it stores no entries now, for any reason.
	Absent bool
	// Full is Budget.Full.
	Full bool
	// Report is nil until the first probe. Sent is by how many bytes the log has grown since the report.
	Report *Report
	Sent   int64
}

func (f Follower) exhausted() bool { return f.Report != nil && f.Sent >= f.Report.Room }

// A Majority is the space of the followers that a leader needs. The leader's own budget applies in addition.
type Majority struct {
	// Short names the followers because of which new data is refused. It is empty if new data is accepted.
	Short []string
	// Absent names those that could otherwise take their place.
	Absent []string
	// Spare and Capacity are what the budgets of enough followers have.
	Spare, Capacity int64
}

// JudgeMajority decides whether a majority can store new data. That takes two conditions:
//
//  1. A majority is not full. Absent voters count, so that a restart next to one full server costs no write.
//  2. A majority is present, and has room for the entries. This stops the writes that outrun the reports, and those that
//     would fill a server while it stands in for an absent one.
func JudgeMajority(followers []Follower) Majority {
	var full, exhausted, absent []string
	var spare, capacity []int64
	for _, f := range followers {
		if f.Full {
			full = append(full, f.Name)
		}
		switch {
		case f.Absent:
			absent = append(absent, f.Name)
		case f.exhausted():
			exhausted = append(exhausted, f.Name)
		}
		if f.Report != nil {
			capacity = append(capacity, f.Report.Capacity)
			spare = append(spare, f.Report.Spare)
		}
	}
	minority := len(followers) / 2
	m := Majority{Spare: leastWithout(spare, minority), Capacity: leastWithout(capacity, minority)}
	switch {
	case len(full) > minority:
		m.Short = full
	case len(absent) > minority: // nothing is committed, and space is not the reason
	case len(exhausted)+len(absent) > minority:
		m.Short = exhausted
		m.Absent = absent
	}
	return m
}

// leastWithout returns the lowest limit that remains without the n lowest. It sorts its argument.
func leastWithout(limits []int64, n int) int64 {
	if len(limits) <= n {
		return math.MaxInt64
	}
	slices.Sort(limits)
	return limits[n]
}
