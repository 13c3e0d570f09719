// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bufio"
	"flag"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/ports"
)

func mustPlan(t *testing.T, all []target, s selection) []round {
	t.Helper()
	rounds, err := plan(all, s)
	if err != nil {
		t.Fatal(err)
	}
	return rounds
}

// Every route and listener is in every round of its kind, including ones that this package has never heard of.
func TestNewTargetsAreCovered(t *testing.T) {
	routes := append(node.Routes(), node.Route{Path: "/v1/new/", Methods: []string{"GET", "PATCH"}})
	sockets := append(listeners(), listener{ports.Listener{Name: "new", Key: "ports.new", Network: "tcp", Protocol: "unknown"}, 9000})
	want := map[string]int{"GET:/ui": 22}
	for _, r := range routes {
		for _, method := range r.Methods {
			want[method+":"+r.Path] = 16 // four loads, two tokens, two kinds of node
			if (target{method: method, path: r.Path}).listable() {
				want[method+":"+r.Path] += 6 // lists, with three tokens
			}
		}
	}
	for _, l := range sockets {
		want[l.Name] = 8
	}
	for _, size := range []int{0, 1, 50} {
		got := map[string]int{}
		for _, r := range mustPlan(t, targetsOf(routes, sockets), selection{groupSize: size}) {
			for _, name := range namesOf(r.targets) {
				got[name]++
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("rounds per target with -group %d (-want +got):\n%s", size, diff)
		}
	}
	for _, l := range sockets {
		if m := l.message(largestRequest); m.prompt < 50_000 {
			t.Errorf("the largest message for %s has %d bytes", l.Name, m.prompt)
		}
	}
}

func TestRequestsReachTheirRoute(t *testing.T) {
	known := examplesFor("127.0.0.1", "127.0.0.1:1")
	all := targetsOf(append(node.Routes(), node.Route{Path: "/v1/new/", Methods: []string{"PATCH"}}), nil)
	for name := range known {
		if !slices.Contains(namesOf(all), name) {
			t.Errorf("%s has examples, but is not a route", name)
		}
	}
	for path := range listedByPath {
		if !slices.Contains(namesOf(all), "GET:"+path) {
			t.Errorf("%s has parameters for lists, but is not a route", path)
		}
	}
	for i, target := range all {
		for _, load := range generatedLoads {
			r := newRequest(load, target, known[target.name()], "secret", i)
			head := strings.TrimSuffix(strings.TrimSuffix(r.head, "\r\n"), largeHeaders[0]) // which are slow to parse
			parsed, err := http.ReadRequest(bufio.NewReader(strings.NewReader(head + "\r\n")))
			if err != nil {
				t.Fatalf("%s, %s: %v", target.name(), load, err)
			}
			if parsed.Method != target.method || !strings.HasPrefix(parsed.URL.Path, target.path) || parsed.ContentLength != int64(len(r.body)) ||
				parsed.Header.Get("X-Consul-Token") != "secret" || len(r.head) > 64<<10 {
				t.Errorf("%s, %s: the request starts with %.200q", target.name(), load, r.head)
			}
			if slow := r.prompt < r.size(); slow != (load == slowestSender) || load == largestRequest && r.size() < 50_000 {
				t.Errorf("%s, %s: %d of %d bytes are sent immediately", target.name(), load, r.prompt, r.size())
			}
		}
	}
}

func TestFlagsRepeatOneRound(t *testing.T) {
	all := targetsOf(node.Routes()[:6], listeners())
	for _, size := range []int{0, 4} {
		for _, r := range mustPlan(t, all, selection{groupSize: size}) {
			var s selection
			flags := flag.NewFlagSet("", flag.ContinueOnError)
			flags.SetOutput(io.Discard)
			s.register(flags)
			if err := flags.Parse(strings.Fields(r.flags())); err != nil {
				t.Fatal(err)
			}
			again := mustPlan(t, all, s)
			if len(again) != 1 || again[0].flags() != r.flags() || !slices.Equal(namesOf(again[0].targets), namesOf(r.targets)) {
				t.Errorf("%s selects %v", r.flags(), again)
			}
		}
	}
	for _, s := range []selection{{loads: "x"}, {targets: "/x*"}, {tokens: "x"}, {via: "x"}, {targets: "listeners", tokens: minimalToken}} {
		if _, err := plan(all, s); err == nil {
			t.Errorf("%+v is accepted", s)
		}
	}
}

func TestLoadMovesToHeavyTargets(t *testing.T) {
	f := &flood{round: round{targets: targetsOf(node.Routes(), nil)}}
	f.tally = newTally(namesOf(f.targets))
	f.prepare()
	f.markHeavy(3)
	f.markHeavy(5)
	for range 5 * len(f.targets) {
		f.pick()
	}
	if least, heavy := slices.Min(f.mu.sent), min(f.mu.sent[3], f.mu.sent[5]); least == 0 || heavy < len(f.targets) {
		t.Errorf("each of %d targets got at least %d requests, and the heavy ones %d", len(f.targets), least, heavy)
	}
}
