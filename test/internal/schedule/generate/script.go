// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package generate writes schedules: one for each cell of the sweep over one bad disk (cell.go), a bad disk and a second
// event (pairs.go), starts in any order (starts.go), maintenance (operations.go), an unrelated cluster at freed addresses
// (neighbours.go), and random ones (random.go). Second events, maintenance and random faults draw their durations from one scale
// (scale.go). A schedule depends only on the arguments.
package generate

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

type (
	event = schedule.Event
	names = schedule.Names
)

// A script is a schedule that is being written.
type script struct {
	schedule.Schedule
	scale scale
}

func (s *script) add(events ...event) { s.Events = append(s.Events, events...) }

// do adds an event without options.
func (s *script) do(verb schedule.Verb, on ...string) { s.add(event{Verb: verb, On: on}) }

func (s *script) end(label string) { s.add(event{Verb: schedule.End, Label: label}) }

func (s *script) wait(d time.Duration) {
	if d > 0 {
		s.add(event{Verb: schedule.Wait, Time: d})
	}
}

func diskFault(server string, fault baddisk.Fault, disks ...baddisk.Disk) event {
	return event{Verb: schedule.Disk, On: names{server}, Disks: disks, Impairment: baddisk.Impairment{Fault: fault}}
}

func without(all names, excluded ...string) names {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(excluded, name) })
}
