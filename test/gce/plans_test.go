// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package gce

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite the golden plans")

// maxPlanLines limits the diff and the warnings of one edit.
const maxPlanLines = 30

// A commonEdit changes one variable of the example, or one attribute of its cluster.
type commonEdit struct {
	name, variable, attribute string
	// effective is set if the edit changes that attribute. Terraform prints it node by node, so it is not counted.
	effective bool
}

var commonEdits = []commonEdit{
	{name: "log-level", attribute: `log = { level = "debug" }`},
	{name: "dns-ttl", attribute: `dns_config = { node_ttl = "30s" }`},
	{name: "setting", attribute: `settings = { "storage.max_sync_duration" = "30s" }`},
	{name: "sensitive", attribute: `node_meta = { token = sensitive("s3cret") }`},
	{name: "unknown", attribute: `settings = { "storage.max_sync_duration" = "${length(uuid())}s" }`},
	{name: "label", variable: `labels = { team = "sales" }`},
	{name: "machine-type", variable: `machine_type = "n2-standard-8"`, effective: true},
	{name: "image", variable: `image = "debian-cloud/debian-13"`, effective: true},
	{name: "disk-size", variable: `data = { type = "ssd", size_gb = 120 }`, effective: true},
	{name: "add-client",
		attribute: `nodes = merge({ for node, zone in var.zones : node => { zone = zone } }, { web = { zone = "us-east4-a", server = false } })`},
}

// TestPlans compares Terraform's plans for five servers with testdata/plans, and their lengths with those for three.
func TestPlans(t *testing.T) {
	nightly(t)
	c := newCloud(t, ofContainers.lenient())
	if c.server == nil {
		t.Skip("the golden files have the emulator's values")
	}
	c.configure("labels", `{ team = "orders" }`)
	c.tf.Apply(t)
	c.tf.AwaitEmptyPlan(t)
	withThree := map[string]int{}
	for _, e := range commonEdits {
		withThree[e.name] = e.countLines(c.planOf(e))
	}

	c.configure("zones", `{ a = "us-east4-a", b = "us-west2-b", c = "us-central1-a", d = "us-east4-a", e = "us-west2-b" }`)
	c.tf.Apply(t)
	c.tf.AwaitEmptyPlan(t)
	for _, e := range commonEdits {
		got := c.planOf(e)
		lines := e.countLines(got)
		if lines > maxPlanLines || lines > withThree[e.name] {
			t.Errorf("%s: %d lines with five nodes, and %d with three:\n%s", e.name, lines, withThree[e.name], got)
		}
		path := filepath.Join("testdata", "plans", e.name+".txt")
		if *update {
			must(t, os.WriteFile(path, []byte(got), 0o600))
		}
		want, err := os.ReadFile(path)
		must(t, err)
		if diff := cmp.Diff(string(want), got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", path, diff)
		}
	}
}

// perNode matches what released interfaces list for each node: effective, and the destructive steps.
var perNode = regexp.MustCompile(`(?ms)^      ~ effective .*?^        }\n|^ +\+ "node [b-e]: gce: (?:delete machine|grow disk)[^\n]*\n`)

func (e commonEdit) countLines(plan string) int {
	if e.effective {
		plan = perNode.ReplaceAllString(plan, "")
	}
	return strings.Count(plan, "\n")
}

// varying matches what depends on the run, the host, the example or the size of the schema, after a prefix.
var varying = regexp.MustCompile(`( id += "|device += ")[^"]+|(size_bytes += |# \(|main.tf line |\n )\d+`)

var outputsDiff = regexp.MustCompile(`\nChanges to Outputs:\n( .*\n)+`)

// planOf returns the output of a plan, without Terraform's legend and the example's outputs.
func (c *cloud) planOf(e commonEdit) string {
	c.t.Helper()
	override := c.tf.File(c.t, "edit_override.tf", "resource \"holdfast_cluster\" \"this\" {\n"+e.attribute+"\n}\n")
	out := c.tf.Must(c.t, 2, "plan", "-detailed-exitcode", "-input=false", "-var-file="+c.tf.File(c.t, "edit.tfvars", e.variable))
	must(c.t, os.Remove(override))
	_, out, _ = strings.Cut(out, "will perform the following actions:\n\n")
	out = outputsDiff.ReplaceAllString(out, "")
	out = strings.ReplaceAll(out, c.name, "orders")
	return varying.ReplaceAllString(out, "${1}${2}…")
}
