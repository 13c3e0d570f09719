// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

var update = flag.Bool("update", false, "rewrite the golden plans")

// maxPlanLines limits the diff and the warnings of one edit.
const maxPlanLines = 30

// A commonEdit changes one variable of the example, or one attribute of its cluster.
type commonEdit struct {
	name, variable, attribute string
	// miss is set if the plan exceeds maxPlanLines or grows with the nodes.
	miss miss
}

// A miss is the exact length of a plan for five nodes, the part of it that each node adds, and the reason.
type miss struct {
	lines, perNode int
	why            string
}

var commonEdits = []commonEdit{
	{name: "log-level", attribute: `log = { level = "debug" }`},
	{name: "dns-ttl", attribute: `dns_config = { node_ttl = "30s" }`},
	{name: "setting", attribute: `settings = { "storage.max_sync_duration" = "30s" }`},
	{name: "sensitive", attribute: `node_meta = { token = sensitive("s3cret") }`},
	{name: "unknown", attribute: `settings = { "storage.max_sync_duration" = "${length(uuid())}s" }`},
	{name: "label", variable: `labels = { team = "sales" }`},
	{name: "machine-type", variable: `machine_type = "n2-standard-8"`},
	{name: "image", variable: `image = "debian-cloud/debian-13"`,
		miss: miss{31, 1, "policies match a line for each deleted machine"}},
	{name: "disk-size", variable: `data = { type = "ssd", size_gb = 120 }`,
		miss: miss{34, 1, "policies match a line for each grown disk"}},
	{name: "add-client",
		attribute: `nodes = merge({ for node, zone in var.zones : node => { zone = zone } }, { web = { zone = "us-east4-a", server = false } })`,
		miss:      miss{33, 0, "the node appears in four attributes that other resources read"}},
}

// TestPlans compares Terraform's plans for five servers with testdata/plans, and their lengths with those for three.
func TestPlans(t *testing.T) {
	tier.Need(t, tier.Long)
	c := newCloud(t, ofContainers.lenient())
	if c.server == nil {
		t.Skip("the golden files have the emulator's values")
	}
	c.configure("labels", `{ team = "orders" }`)
	c.tf.Apply(t)
	c.tf.AwaitEmptyPlan(t)
	withThree := map[string]int{}
	for _, e := range commonEdits {
		withThree[e.name] = strings.Count(c.planOf(e), "\n")
	}

	c.configure("zones", `{ a = "us-east4-a", b = "us-west2-b", c = "us-central1-a", d = "us-east4-a", e = "us-west2-b" }`)
	c.tf.Apply(t)
	c.tf.AwaitEmptyPlan(t)
	for _, e := range commonEdits {
		got := c.planOf(e)
		lines := strings.Count(got, "\n")
		growth := lines - withThree[e.name]
		ok := lines <= maxPlanLines && growth <= 0
		if e.miss != (miss{}) {
			t.Logf("%s has %d lines: %s", e.name, lines, e.miss.why)
			ok = lines == e.miss.lines && growth == 2*e.miss.perNode
		}
		if !ok {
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

// varying matches what depends on the run, the host, the example or the size of the schema, after a prefix.
var varying = regexp.MustCompile(`( id += ")[^"]+|(# \(|main.tf line |\n )\d+`)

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
