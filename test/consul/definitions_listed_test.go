// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// refusal is the place of a difference if only Consul accepts a definition.
const refusal = "refusal"

// A listedDifference recognizes the cases of one row in the reference's table of differences in definitions.
type listedDifference struct {
	row string // its first column
	// These are regular expressions. All of choices must match the trial.
	forms, at string
	choices   []string
}

var listedDifferences = []listedDifference{
	{"A service of the mesh", "request", refusal, []string{`-gateway|sidecar_service`}},
	{"A service of the mesh", "file", `^\.Services(\.Kind)?$|^\.Checks$`, []string{`-gateway|sidecar_service`}},
	{"`Kind` or `Proxy` on another service", "request|file", `^\.Services\.(Kind|Proxy)`, []string{`"typical"|Proxy=\{"Config`}},
	{"A Docker check", "request|file", refusal, []string{`Args=`, `DockerContainerID=`}},
	{"The service ID `consul`", "request", refusal, []string{`service.ID="consul"`}},
	{"The service ID `consul`", "file", `^\.(Services|Checks)$`, []string{`service.ID="consul"`}},
	{"The address `0.0.0.0` or `::` in a file", "file", `^\.(Services|Checks)$`, []string{`"0.0.0.0"`}},
	{"The check ID `serfHealth`", "request|file", refusal, []string{`"serfHealth"`}},
	{"IDs that differ only in case", "request|file", refusal, []string{`in two spellings`}},
	{"An ID or name of more than 255 bytes", "", refusal, []string{`x{255}`}},
	{"An unknown `Status`", "catalog", refusal, []string{`Status="unknown"`}},
	{"An unknown `Status`", "file", `^\.Checks\.Status$`, []string{`Status="unknown"`}},
	{"A check of several kinds", "request|file", `^\.Checks\.Type$`, []string{`check.GRPC=`, `check.(TCP|UDP|HTTP)=`}},
	{"An `Interval` or `Timeout` that does not apply", "request|file", `^\.Checks\.Interval$`, []string{`Interval="(900ms|-1s)"|Alias`}},
	{"An `Interval` or `Timeout` that does not apply", "request|file", `^\.Checks\.Timeout$`, []string{`Timeout="-1s"`}},
	{"Both `check` and `checks` in a file, without IDs", "file", `^\.Checks\.CheckID$`, []string{`next to a list`}},
	{"A separate check in a file", "file", `^\.Checks\.Type$`, []string{`"separate"|"of the node"|"unnamed"`}},
	{"A separate check in a file", "file", `^\.Checks\.Name$`, []string{`"unnamed"`}},
	{"`ServiceName` or `ServiceTags` in the check of a node", "catalog", `^\.Checks\.Service(Name|Tags)$`, []string{`check.Service(Name|Tags)=`}},
}

// A listing is the rows of the table, and whether a trial has shown each.
type listing map[string]bool

// readListing reads the table, whose last column is the reason.
func readListing(t *testing.T) listing {
	t.Helper()
	page, err := os.ReadFile("../../docs/reference/consul-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Differences in definitions\n")
	_, table, _ := strings.Cut(section, "|---|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := listing{}
	for line := range strings.Lines(table) {
		columns := strings.Split(strings.Trim(line, "| \n"), " | ")
		if len(columns) != 3 {
			t.Errorf("this row lacks a result or a reason: %s", line)
		}
		rows[columns[0]] = false
	}
	return rows
}

// explains reports whether the table lists a difference.
func (l listing) explains(form string, tr *trial, at string) bool {
	matches := func(pattern, text string) bool { return regexp.MustCompile(pattern).MatchString(text) }
	for _, d := range listedDifferences {
		_, listed := l[d.row]
		lacks := func(pattern string) bool { return !matches(pattern, tr.String()) }
		if listed && matches(d.forms, form) && matches(d.at, at) && !slices.ContainsFunc(d.choices, lacks) {
			l[d.row] = true
			return true
		}
	}
	return false
}

func TestDefinitionDifferencesAreListed(t *testing.T) {
	rows := readListing(t)
	for _, d := range listedDifferences {
		if _, listed := rows[d.row]; !listed {
			t.Errorf("the reference lacks the row %q", d.row)
		}
	}
}
