// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package reference checks the pages in this directory against the code. `make generate` writes the parts that can be
// derived from the code between two markers:
//
//	<!-- generated: NAME -->
//	…
//	<!-- end: NAME -->
//
// Together with the handwritten parts, they must mention every key, variable, route and file that exists.
package reference

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

var update = flag.Bool("update", false, "write the generated parts of the pages")

// A generatedPart is the text between two markers of a page.
type generatedPart struct {
	page, name string
	text       func(*testing.T) string
}

// example is the part of a guide that shows a Terraform file.
func example(guide, file string) generatedPart { return exampleOn("../guides/"+guide+".md", file) }

func exampleOn(page, file string) generatedPart {
	return generatedPart{page, file, func(t *testing.T) string {
		t.Helper()
		return "```terraform\n" + strings.TrimSpace(read(t, "../../"+file)) + "\n```"
	}}
}

// TestGenerated checks that the generated parts of the pages are up to date. It fails if a setting's default changes or
// a generated part is edited.
func TestGenerated(t *testing.T) {
	for _, part := range []generatedPart{
		{"cli.md", "commands", commands},
		{"settings.md", "settings", settingsTable},
		{"metrics.md", "metrics", metrics},
		optionsOn("configuration.md", "options", ofEngine),
		optionsOn("node-spec.md", "agent options", ofAgent),
		{"consul-api.md", "endpoints", consulEndpoints},
		{"consul-profile.md", "traits", traits},
		{"consul-profile.md", "deviations", deviations},
		{"consul-profile.md", "weaknesses", weaknesses},
		exampleOn("../../README.md", "examples/resources/holdfast_cluster/gce.tf"),
		example("autoscaling", "examples/modules/gce-clients/examples/web/web.tf"),
		example("drift", "examples/drift-check/health.tf"),
		example("gce", "examples/modules/gce/examples/application/main.tf"),
		example("gce", "examples/modules/gce/examples/application/app.tf"),
		example("gce", "examples/resources/holdfast_cluster/gce.tf"),
		example("gce", "examples/provider/gce.tf"),
		example("machines", "examples/provider/ssh.tf"),
		example("pipeline", "examples/pipeline/main.tf"),
		example("pipeline", "examples/pipeline/tests/canary.tftest.hcl"),
		example("services", "examples/resources/holdfast_cluster/dns_token.tf"),
		example("tls", "examples/provider/api.tf"),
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
				t.Errorf("%s is out of date: run make generate (-page +code)\n%s", part.page, diff)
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

func settingsTable(*testing.T) string {
	var b strings.Builder
	b.WriteString("| setting | default | values | meaning |\n|---|---|---|---|\n")
	for _, s := range kv.KnownSettings() {
		values := duration(s.Min) + " to " + duration(s.Max)
		if s.Kind == settings.KindChoice {
			values = "`" + strings.Join(s.Choices, "`, `") + "`"
		}
		if s.Kind == settings.KindCount {
			values = fmt.Sprintf("%d to %d", s.MinCount, s.MaxCount)
		}
		if s.Kind == settings.KindAutoDuration {
			values = "`auto`, or " + values
		}
		def := s.Default(false)
		if s.Default(true) != def {
			def += "; " + s.Default(true) + " with failover"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", s.Name, def, values, s.Help)
	}
	return b.String()
}

// duration omits the zero minutes and seconds of whole hours.
func duration(d time.Duration) string { return strings.Replace(d.String(), "h0m0s", "h", 1) }

// metrics renders the catalogue. A histogram that has a sample of the same name is in that sample's row.
func metrics(*testing.T) string {
	all := telemetry.Catalogue()
	names := map[string]bool{}
	for _, m := range all {
		names[m.Name] = true
	}
	var b strings.Builder
	b.WriteString("| metric{labels} | type | meaning |\n|---|---|---|\n")
	for _, m := range all {
		if sample, ok := strings.CutSuffix(m.Name, ".seconds"); ok && names[sample] {
			continue
		}
		labels, histogram := "", ""
		if len(m.Labels) > 0 {
			labels = "{" + strings.Join(m.Labels, ",") + "}"
		}
		if names[m.Name+".seconds"] {
			histogram = ", histogram"
		}
		fmt.Fprintf(&b, "| `%s%s` | %s%s | %s |\n", m.Name, labels, m.Type, histogram, m.Help)
	}
	return b.String()
}

func traits(*testing.T) string {
	var b strings.Builder
	b.WriteString("| subject | as `holdfast` | as `consul` |\n|---|---|---|\n")
	for _, row := range profile.Table {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", row.Subject, row.Holdfast, row.Consul)
	}
	return b.String()
}

func weaknesses(*testing.T) string {
	var b strings.Builder
	b.WriteString("| weakness | finding | remedy |\n|---|---|---|\n")
	for _, row := range profile.Flaws {
		fmt.Fprintf(&b, "| %s | `%s` | %s |\n", row.Subject, row.Finding, row.Remedy)
	}
	return b.String()
}

func deviations(*testing.T) string {
	var b strings.Builder
	b.WriteString("| difference | reason |\n|---|---|\n")
	for _, d := range profile.Deviations {
		fmt.Fprintf(&b, "| %s | %s |\n", d.What, d.Why)
	}
	return b.String()
}
