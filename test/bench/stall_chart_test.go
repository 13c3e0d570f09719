// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
)

func TestChart(t *testing.T) {
	began := time.Unix(1000, 0)
	op := func(due, latency time.Duration, err error) pace.Op {
		return pace.Op{Due: began.Add(due), Ended: began.Add(due + latency), Err: err}
	}
	moments := timeline([]pace.Op{op(0, time.Millisecond, nil), op(time.Millisecond, 10*time.Millisecond, nil), op(2*chartStep, time.Second, errFailed)}, began)
	if want := []moment{{slowest: 10 * time.Millisecond}, {}, {slowest: time.Second, failed: true}}; !slices.Equal(moments, want) {
		t.Fatalf("%v, want %v", moments, want)
	}
	leader := scenarios(true)[0]
	r := stallReport{scenarios: []scenario{leader}, Outcomes: []outcome{{Scenario: leader.name, System: ours, timeline: moments}}}
	var svg strings.Builder
	if err := r.writeChart(&svg); err != nil {
		t.Fatal(err)
	}
	if err := xml.Unmarshal([]byte(svg.String()), new(struct{})); err != nil {
		t.Error(err)
	}
	// The path has a point for 10 ms at one fifth of the plot's height, a gap, a point for 1 s at three fifths, and a
	// cross.
	if want := `d="M56.0 194.0M65.2 114.0M62.2 111.0l6 6`; !strings.Contains(svg.String(), want) {
		t.Errorf("want %s in\n%s", want, &svg)
	}
}
