// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package reference holds the pages beside it to the code. What can be said by the
// code is written into them between two markers, by `make generate`:
//
//	<!-- generated: NAME -->
//	…
//	<!-- end: NAME -->
//
// What people write there has to name every key, variable, route and file that exists.
package reference

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli"
)

var update = flag.Bool("update", false, "write the generated parts of the pages")

// TestGenerated compares the generated parts of the pages with what the code says.
// Seen to fail with another default of a setting and with a word changed in a page.
func TestGenerated(t *testing.T) {
	for _, part := range []struct {
		page, name string
		text       func(*testing.T) string
	}{
		{"cli.md", "commands", commands},
		{"settings.md", "settings", settings},
		{"metrics.md", "metrics", metrics},
		{"consul-api.md", "endpoints", consulEndpoints},
	} {
		t.Run(part.name, func(t *testing.T) {
			page := read(t, part.page)
			before, rest, ok := strings.Cut(page, "<!-- generated: "+part.name+" -->\n")
			old, after, ended := strings.Cut(rest, "<!-- end: "+part.name+" -->\n")
			if !ok || !ended {
				t.Fatalf("%s has no markers for %q", part.page, part.name)
			}
			text := "\n" + strings.TrimSpace(part.text(t)) + "\n\n"
			if *update {
				page = before + "<!-- generated: " + part.name + " -->\n" + text + "<!-- end: " + part.name + " -->\n" + after
				if err := os.WriteFile(part.page, []byte(page), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if diff := cmp.Diff(old, text); diff != "" {
				t.Errorf("%s is not what the code says: run make generate (-page +code)\n%s", part.page, diff)
			}
		})
	}
}

func read(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func settings(*testing.T) string {
	var b strings.Builder
	b.WriteString("| setting | default | with failover | least | most | what it is |\n|---|---|---|---|---|---|\n")
	for _, s := range kv.KnownSettings() {
		least, most := s.Min.String(), s.Max.String()
		if s.Kind == kv.KindChoice {
			least, most = "`"+s.Choices[0]+"`", "`"+s.Choices[1]+"`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n", s.Name, s.Default(false), s.Default(true), least, most, s.Help)
	}
	return b.String()
}

func metrics(*testing.T) string {
	var b strings.Builder
	b.WriteString("| metric | type | labels | what it is |\n|---|---|---|---|\n")
	for _, m := range telemetry.Catalogue() {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", m.Name, m.Type, strings.Join(m.Labels, ", "), m.Help)
	}
	return b.String()
}

// subcommand is a line of a help text that names a command.
var subcommand = regexp.MustCompile(`(?m)^ {4}([a-z][a-z-]*) {2,}\S`)

// option is one flag in a help text, with its description.
var option = regexp.MustCompile(`(?m)^  (-\S+).*\n(?:    \t.*\n)+`)

// connectionFlags are shared by all commands that call a node.
var connectionFlags = []string{"-ca-file", "-client-cert", "-client-key", "-datacenter", "-http-addr", "-tls-server-name", "-token-file"}

// commands renders the help of every command, and lists the connection options only once.
func commands(t *testing.T) string {
	connection := connectionOptions(t)
	var b strings.Builder
	fmt.Fprintf(&b, "## Connection options\n\n```text\n%s```\n\n", strings.Join(connection, ""))
	var add func(name []string)
	add = func(name []string) {
		text := help(t, name)
		if len(name) > 0 {
			fmt.Fprintf(&b, "## holdfast %s\n\n```text\n%s\n```\n\n", strings.Join(name, " "), strings.TrimSpace(abridge(text, connection)))
		}
		_, list, ok := strings.Cut(text, "ommands") // "Available commands are:" or "Subcommands:"
		if !ok {
			return
		}
		for _, m := range subcommand.FindAllStringSubmatch(list, -1) {
			add(append(slices.Clone(name), m[1]))
		}
	}
	add(nil)
	return b.String()
}

// connectionOptions returns the help entries of connectionFlags.
func connectionOptions(t *testing.T) []string {
	t.Helper()
	var entries []string
	for _, m := range option.FindAllStringSubmatch(help(t, []string{"kv", "get"}), -1) {
		if slices.Contains(connectionFlags, m[1]) {
			entries = append(entries, m[0])
		}
	}
	if len(entries) != len(connectionFlags) {
		t.Fatalf("holdfast kv get has the options %q, want one for each of %q", entries, connectionFlags)
	}
	return entries
}

// abridge replaces the connection options of a help text with a reference to them.
// A text that lacks one of them, or describes it differently, is returned unchanged.
func abridge(text string, connection []string) string {
	short := text
	for _, entry := range connection {
		before, after, ok := strings.Cut(short, entry)
		if !ok {
			return text
		}
		short = before + after
	}
	return strings.Replace(short, "\nOptions:\n\n", "\nOptions:\n\n  [connection options]\n", 1)
}

func help(t *testing.T, name []string) string {
	t.Helper()
	var out, messages bytes.Buffer
	cli.Run(t.Context(), append(slices.Clone(name), "-help"), cli.Env{
		Stdin: strings.NewReader(""), Stdout: &out, Stderr: &messages, Getenv: func(string) string { return "" },
	})
	if out.Len() == 0 {
		t.Fatalf("holdfast %s -help says nothing; on standard error: %s", strings.Join(name, " "), messages.String())
	}
	return out.String()
}
