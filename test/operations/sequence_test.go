// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func mustParse(t *testing.T, text string) Sequence {
	t.Helper()
	s, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestParse(t *testing.T) {
	for text, refusal := range map[string]string{
		"seed secure old-clients: add, remove s2, reboot c1 without s1": "",
		"list-one: move s1, upgrade, kill leader":                       "",
		"list-all: add, add, zones for 25s, kill s2 for 0.5s":           "",
		"list-all: add, zones for 25s":                                  `"zones" is not possible`,
		"list-all: cut s1":                                              "needs a duration",
		"list-all: cut s1 for 0s":                                       "needs a positive duration",
		"list-all: add for 1s":                                          "takes no duration",
		"secure: add":                                                   "must start with",
		"seed tls: add":                                                 `"tls" is not`,
		"seed: explode s1":                                              `"explode s1" is not possible`,
		"seed: replace s1":                                              `"replace s1" is not possible`,
		"list-all: remove s1":                                           `"remove s1" is not possible`,
		"list-all: replace s1, kill s1":                                 `"kill s1" is not possible`,
		"list-all: add, join, add":                                      `"add" is not possible`,
		"list-all: wipe s1, upgrade":                                    `"wipe s1" is not possible`,
		"list-all: upgrade, rebuild, upgrade":                           `"upgrade" is not possible`,
	} {
		s, err := Parse(text)
		switch {
		case refusal == "" && (err != nil || s.String() != text):
			t.Errorf("%q is read as %q, %v", text, s, err)
		case refusal != "" && (err == nil || !strings.Contains(err.Error(), refusal)):
			t.Errorf("%q: got the error %v, want one with %q", text, err, refusal)
		}
	}
}

func TestLayout(t *testing.T) {
	end := mustParse(t, "seed old-clients: move s2, upgrade, replace s2, join, remove s3, move c2").End()
	want := []Node{
		{Name: "s1", Server: true, Host: 0, Seed: true},
		{Name: "s4", Server: true, Host: 6},
		{Name: "s5", Server: true, Host: 7, Scripted: true},
		{Name: "c1", Host: 3, Old: true},
		{Name: "c2", Host: 8, Old: true},
	}
	if diff := cmp.Diff(want, end.Nodes()); diff != "" || end.Hosts != 9 {
		t.Errorf("with %d hosts: %s", end.Hosts, diff)
	}
}

func TestTourHasEveryVerbOnce(t *testing.T) {
	var got []Verb
	for _, step := range mustParse(t, "list-all: "+tour).Steps {
		got = append(got, step.Verb)
	}
	slices.Sort(got)
	if diff := cmp.Diff(slices.Sorted(slices.Values(verbs)), got); diff != "" {
		t.Error(diff)
	}
}

// TestGenerate checks that a printed sequence can be repeated, and that the seeds reach every verb, duration and kind of
// cluster.
func TestGenerate(t *testing.T) {
	drawn := map[Verb]bool{}
	clusters := map[string]bool{}
	lasted := map[time.Duration]bool{}
	slowZonesOfFive := false
	for seed := range uint64(120) {
		s := Generate(seed, 6)
		if diff := cmp.Diff(Generate(seed, 6), mustParse(t, s.String())); diff != "" || len(s.Steps) != 6 {
			t.Errorf("seed %d gives %q: %s", seed, s, diff)
		}
		layout := s.Start()
		for _, step := range s.Steps {
			drawn[step.Verb] = true
			lasted[step.For] = true
			if step.Verb == Zones && step.For >= lasting && len(layout.Servers) == maxServers {
				slowZonesOfFive = true
			}
			layout = layout.After(step)
		}
		if cluster, _, _ := strings.Cut(s.String(), ":"); seed < 12 {
			clusters[cluster] = true
		}
	}
	for _, d := range durations {
		if !lasted[d] {
			t.Errorf("no step lasts %v", d)
		}
	}
	if !slowZonesOfFive {
		t.Error("no sequence reboots five servers slowly")
	}
	if len(drawn) != len(verbs) || len(clusters) != 12 {
		t.Errorf("the seeds have only the verbs %v, in the clusters %q", slices.Sorted(maps.Keys(drawn)), slices.Sorted(maps.Keys(clusters)))
	}
}

// TestDifferencesAreDocumented compares the differences with the reference's table, and checks that a fixed sequence
// meets each.
func TestDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/consul-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Differences in operations\n")
	_, table, _ := strings.Cut(section, "---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var documented, known []string
	for line := range strings.Lines(table) {
		row, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " | ")
		documented = append(documented, row)
	}
	var met []Remedy
	for _, fixed := range Fixed {
		s := mustParse(t, fixed.Text)
		layout := s.Start()
		for _, step := range s.Steps {
			met = append(met, layout.Remedies(step)...)
			layout = layout.After(step)
		}
	}
	for _, d := range differences {
		known = append(known, d.Row)
		if !slices.Contains(met, d.Remedy) {
			t.Errorf("no fixed sequence meets the difference %q", d.Row)
		}
	}
	if diff := cmp.Diff(documented, known); diff != "" {
		t.Errorf("the reference (-) and the test (+) list other differences:\n%s", diff)
	}
}
