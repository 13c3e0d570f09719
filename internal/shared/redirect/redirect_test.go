// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

var at = netip.MustParseAddrPort

func TestRoutes(t *testing.T) {
	for _, tc := range []struct{ agent, node, want string }{
		{"127.0.0.1:8500", "127.0.0.2:18500 127.0.0.1:18500", "127.0.0.1:8500>127.0.0.1:18500"},
		{"127.0.0.1:8500", "0.0.0.0:18500", "127.0.0.1:8500>127.0.0.1:18500"},
		{"127.0.0.1:8500", "[::1]:18500 10.0.0.1:18500", "127.0.0.1:8500>10.0.0.1:18500"},
		{"10.0.0.1:8500", "[::]:18500", "10.0.0.1:8500>10.0.0.1:18500"},
		{"10.0.0.1:8500", "127.0.0.1:18500 10.0.0.2:18500", ""},
		{"0.0.0.0:8500", "[::]:18500", "0.0.0.0:8500>0.0.0.0:18500"},
		{"0.0.0.0:8500", "[::1]:18500 10.0.0.1:18500", "[::1]:8500>[::1]:18500 10.0.0.1:8500>10.0.0.1:18500"},
		{"127.0.0.1:8500", "", ""},
	} {
		var node Listeners
		for address := range strings.FieldsSeq(tc.node) {
			node.HTTP = append(node.HTTP, at(address))
		}
		plan, err := NewPlan(options.ConsulAgent{HTTPAddress: tc.agent}, node)
		var got []string
		for _, r := range plan.Routes {
			got = append(got, fmt.Sprint(r.Agent, ">", r.Node))
		}
		if strings.Join(got, " ") != tc.want || (err != nil) != (tc.want == "") {
			t.Errorf("%s with a node on %q: got %q (%v), want %q", tc.agent, tc.node, got, err, tc.want)
		}
	}
	if plan, err := NewPlan(options.ConsulAgent{HTTPSAddress: "127.0.0.1:8501"}, Listeners{HTTP: []netip.AddrPort{at("127.0.0.1:18500")}}); err == nil {
		t.Errorf("HTTPS is sent to plain HTTP: %+v", plan)
	}
}

func TestMayClose(t *testing.T) {
	// ago returns a used connection, with the milliseconds since it last sent data, received data, and received an acknowledgment.
	ago := func(sent, received, ack int) socket {
		ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
		return socket{sent: 100, received: 100, sinceSent: ms(sent), sinceReceived: ms(received), sinceAck: ms(ack)}
	}
	unread, unanswered, unused := ago(5000, 6000, 5000), ago(5000, 5000, 5000), ago(5000, 5000, 5000)
	unread.queued = 1
	unanswered.sent = 0
	unused.sent, unused.received = 0, 0
	unmeasured, lastResort := history{}, history{lastResort: true}
	pausing := history{usualPause: 260 * time.Millisecond}
	for name, tc := range map[string]struct {
		socket  socket
		history history
		want    bool
	}{
		"a response is being sent":        {ago(4, 8, 4), lastResort, false},
		"idle":                            {ago(1600, 1604, 1600), unmeasured, true},
		"a pause of unknown length":       {ago(1000, 1004, 1000), unmeasured, false},
		"early in a pause":                {ago(40, 44, 40), pausing, false},
		"in the middle of a pause":        {ago(140, 144, 140), pausing, true},
		"at the end of a pause":           {ago(252, 256, 252), pausing, false},
		"in the middle of a brief pause":  {ago(20, 24, 20), history{usualPause: 36 * time.Millisecond}, false},
		"early, as last resort":           {ago(40, 44, 40), lastResort, true},
		"a write may be in flight":        {ago(900, 500, 500), lastResort, false},
		"a request in the same tick":      {ago(140, 140, 140), pausing, false},
		"a response in the same tick":     {ago(140, 140, 100), pausing, true},
		"a write during an election":      {ago(7100, 7000, 7000), pausing, false},
		"a blocking query":                {ago(9000, 9000, 9000), unmeasured, true},
		"a short one, as last resort":     {ago(1500, 1500, 1500), lastResort, true},
		"queued data":                     {unread, lastResort, false},
		"a first request":                 {unanswered, unmeasured, false},
		"a first request, as last resort": {unanswered, lastResort, true},
		"never used":                      {unused, unmeasured, true},
		"in its handshake":                {socket{}, lastResort, false},
	} {
		if got := mayClose(tc.socket, tc.history); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestUsualPause(t *testing.T) {
	const request = -1 // a look at a connection that waits for a response
	for name, tc := range map[string]struct {
		silences []int // in milliseconds
		want     int
	}{
		"none has ended":            {[]int{100, 200}, 0},
		"ended by a request":        {[]int{100, 200, request}, 200},
		"ended between two looks":   {[]int{100, 200, 4}, 200},
		"parts of one response":     {[]int{20, 4, 20, 4, 200, 4}, 200},
		"one stall":                 {[]int{1400, 4, 200, 4, 210, 4, 200, 4, 200, 4}, 210},
		"acknowledged, slow writes": {[]int{60, 4, 200, 4, 60, 4}, 200},
		"a new pace":                {slices.Concat(slices.Repeat([]int{900, 4}, 20), slices.Repeat([]int{100, 4}, 7)), 100},
	} {
		var p pauses
		for _, silence := range tc.silences {
			s := socket{sinceSent: time.Duration(silence) * time.Millisecond, sinceReceived: time.Minute}
			if silence == request {
				s = socket{sinceSent: time.Minute, sinceReceived: time.Second}
			}
			p = p.with(s)
		}
		if got := p.usual(); got != time.Duration(tc.want)*time.Millisecond {
			t.Errorf("%s: got %v, want %d ms", name, got, tc.want)
		}
	}
}

func TestRedirected(t *testing.T) {
	plan := Plan{Routes: []Route{{HTTP, at("127.0.0.1:8500"), at("10.0.0.1:18500")}, {DNS, at("0.0.0.0:8600"), at("0.0.0.0:18600")}}}
	for name, tc := range map[string]struct{ to, server, want string }{
		"translated":             {"127.0.0.1:8500", "10.0.0.1:18500", "10.0.0.1:18500"},
		"forwarded and carried":  {"127.0.0.1:80", "127.0.0.1:8500", "10.0.0.1:18500"},
		"carried on any address": {"10.0.0.1:53", "10.0.0.1:8600", "10.0.0.1:18600"},
		"direct":                 {"10.0.0.1:18500", "10.0.0.1:18500", "invalid AddrPort"},
	} {
		c := plan.redirected(flow{to: at(tc.to), server: at(tc.server)})
		if c.local.String() != tc.want {
			t.Errorf("%s: got %s", name, c.local)
		}
	}
}

func TestCheckUndo(t *testing.T) {
	for text, want := range map[string]struct{ withAgent, withoutAgent bool }{
		`{"Move": {"phase": ""}, "Owner": "consul"}`:            {true, true},
		`{"Move": {"phase": "preparing"}, "Owner": "consul"}`:   {true, true},
		`{"Move": {"phase": "preparing"}, "Owner": "holdfast"}`: {},
		`{"Move": {"phase": "switching"}, "Owner": "consul"}`:   {},
		`{"Move": {"phase": "switched"}, "Owner": "consul"}`:    {},
		`{"Move": {"phase": "returning"}, "Owner": "holdfast"}`: {},
		`{"Move": {"phase": "finalized"}, "Owner": "holdfast"}`: {false, true},
		`{}`: {},
		`{`:  {},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, NodeFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		node, err := readNodeState(dir)
		passes := func(agentRuns bool) bool { return err == nil && node.checkUndo(agentRuns) == nil }
		if passes(true) != want.withAgent || passes(false) != want.withoutAgent {
			t.Errorf("%s: got %t and %t", text, passes(true), passes(false))
		}
		if err := markRetired(dir); err != nil {
			t.Fatal(err)
		}
		if retired, _ := Retired(dir); retired != strings.Contains(text, "finalized") {
			t.Errorf("%s: retired is %t", text, retired)
		}
	}
}
