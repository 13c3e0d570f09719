// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

func TestPrintEvents(t *testing.T) {
	at := time.Date(2026, 1, 2, 15, 4, 5, 0, time.UTC)
	timeline := api.Timeline{
		Events: []api.TimelineEvent{
			{At: at, Kind: api.TimelineStall, Node: "a", Summary: "it hangs", Span: &api.TimelineSpan{Observer: "a", Until: at.Add(40 * time.Second), Interrupted: true}},
			{At: at, Kind: api.TimelineFinding, Node: "b", Summary: "it is full", Detail: "0 bytes", Remedy: "Free space.", Span: &api.TimelineSpan{Ongoing: true}},
			{At: at, Kind: api.TimelineFinding, Summary: "it was full", Remedy: "Free space.", Span: &api.TimelineSpan{Until: at.Add(time.Minute), Outcome: "it has space again"}},
			{At: at, Kind: api.TimelineQuorum, Summary: "no leader", Span: &api.TimelineSpan{}},
			{At: at, Kind: api.TimelineDeletion, Summary: "deleted", Author: &api.TimelineAuthor{Accessor: "x", Node: "web", Address: "192.0.2.1"}},
			{At: at, Kind: api.TimelineCheck, Node: "n\x1b[2J", Summary: "one\ntwo"},
		},
		More: true, Withheld: "no leader", Missing: []api.MissingServer{{Node: "c", Error: "refused"}},
		Dropped: []api.DroppedEvents{{Kind: api.TimelineCheck, Count: 7, Latest: at}},
	}
	var out strings.Builder
	if err := printEvents(command.NewPage(&out, 0), timeline.Events); err != nil {
		t.Fatal(err)
	}
	printOmissions(&out, &timeline)
	want := `2026-01-02T15:04:05Z  stall       node a: it hangs (for 40s, until a stopped)
2026-01-02T15:04:05Z  finding     node b: it is full: 0 bytes (ongoing)
    Free space.
2026-01-02T15:04:05Z  finding     it was full (for 1m0s)
    At 2026-01-02T15:05:05Z: it has space again.
2026-01-02T15:04:05Z  quorum      no leader (end unknown)
2026-01-02T15:04:05Z  deletion    deleted, by token x from 192.0.2.1 through node web
2026-01-02T15:04:05Z  check       node "n\x1b[2J": "one\ntwo"
Older events are omitted. Raise -limit, or select fewer events.
Only events that need no token are shown: no leader.
The latest events of server c may be missing: refused.
7 events of the kind check gave way to newer ones, the latest from 2026-01-02T15:04:05Z.
`
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}

func TestPastTime(t *testing.T) {
	for text, valid := range map[string]bool{"90m": true, "2026-01-02T15:04:05+01:00": true, "-1h": false, "yesterday": false, "": false} {
		var at time.Time
		if err := pastTime(&at)(text); (err == nil) != valid || at.IsZero() == valid {
			t.Errorf("%q: %v, %v", text, at, err)
		}
	}
}
