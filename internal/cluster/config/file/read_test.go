// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package file

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestRefused checks the messages for invalid files. `make generate` rewrites the expected
// output. In the input, \r, \0, \ufeff and \xff are escape sequences.
func TestRefused(t *testing.T) {
	datadriven.RunTest(t, "testdata/refused", func(t *testing.T, d *datadriven.TestData) string {
		text := strings.NewReplacer(`\r`, "\r", `\0`, "\x00", `\ufeff`, "\ufeff", `\xff`, "\xff").Replace(d.Input)
		c, err := Parse([]byte(text), "/etc/holdfast")
		var b strings.Builder
		problems, _ := errors.AsType[Problems](err)
		if err == nil {
			problems = c.Cautions
			b.WriteString("ok\n")
		}
		for _, p := range problems {
			b.WriteString(p.What + ": " + p.Why + "\n  " + p.Next + "\n")
		}
		return b.String()
	})
}

const asHCL = `
# The same as in a resource "holdfast_cluster".
name  = "orders"
local = { directory = "orders" }

nodes = {
  a = {}
  b = { raft_logstore = { backend = "boltdb" } },
  c = {}
  d = { voter = false }
}
stores        = [{ disk = { size_gb = 20 }, attrs = ["ssd"] }]
raft_logstore = { verification = { enabled = true } }
log           = { buffering = { max_staleness = "2s" } }
settings      = { "storage.max_sync_duration" = "30s" }
timeouts      = { create = "20m" }

deletion_protection = false
`

const asJSON = `{"version": 1, "name": "orders", "local": {"directory": "/etc/holdfast/orders"},
 "nodes": {"a": null, "b": {"raft_logstore": {"backend": "boltdb"}}, "c": {}, "d": {"voter": false}},
 "stores": [{"disk": {"size_gb": "20"}, "attrs": ["ssd"]}], "raft_logstore": {"verification": {"enabled": true}},
 "log": {"buffering": {"max_staleness": "2s"}}, "settings": {"storage.max_sync_duration": "30s"},
 "timeouts": {"create": "20m"}, "deletion_protection": false, "tls": null}`

// TestBothForms checks that HCL and JSON are equivalent, and that omitted attributes get their defaults.
func TestBothForms(t *testing.T) {
	hcl, err := Parse([]byte(asHCL), "/etc/holdfast")
	if err != nil {
		t.Fatal(err)
	}
	json, err := Parse([]byte("\ufeff"+strings.ReplaceAll(asJSON, "\n", "\r\n")), "/elsewhere")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(hcl, json); diff != "" {
		t.Error("-hcl +json", diff)
	}
	d := hcl.Spec
	if b := d.Nodes["b"].LogStore; b.Backend != "boltdb" || !b.Verification.Enabled || d.Nodes["a"].LogStore.Backend != "wal" || d.Voters() != 3 {
		t.Errorf("nodes %+v", d.Nodes)
	}
	if d.Location.Directory != "/etc/holdfast/orders" || d.Protected || d.Log.Buffering.MaxBufferSize != "50MiB" || hcl.Create != 20*time.Minute {
		t.Errorf("%+v", hcl)
	}
}

// TestEscaped checks that Terraform templates are rejected and that escaped ones are read literally.
func TestEscaped(t *testing.T) {
	script := func(text string) (*Cluster, error) {
		return Parse([]byte("name = \"o\"\nssh = { user = \"root\" }\nnodes = { a = { address = \"10.0.0.1\" } }\nprovision = [{ name = \"p\", shell = { script = \""+text+"\" } }]"), "/")
	}
	c, err := script("echo $${HOME} $(date +%%{H})")
	if err != nil {
		t.Fatal(err)
	}
	if got := c.Spec.Provision[0].Shell.Script; got != "echo ${HOME} $(date +%{H})" {
		t.Errorf("script %q", got)
	}
	if _, err = script("echo ${var.x}"); err == nil || !strings.Contains(err.Error(), "line 4: ") {
		t.Errorf("a template: %v", err)
	}
}

func TestRead(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "cluster.hcl")
	if err := os.WriteFile(path, []byte(asHCL), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Read(path)
	if err != nil || c.Spec.Location.Directory != filepath.Join(dir, "orders") {
		t.Errorf("%+v, %v", c, err)
	}
	for path, want := range map[string]string{dir: "is a directory", filepath.Join(dir, "none"): "no such file"} {
		if _, err := Read(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
	}
}

// FuzzParse checks that no input causes a panic and that every error suggests a next step.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{asHCL, asJSON, `{"nodes": [{}]}`, "nodes = [[[", "a \"b\" { }", "x = <<E\ny\nE\n", `ssh = { user = "${"} "}`, "{\"name\": 1e9}"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		_, err := Parse(text, "/")
		if err == nil {
			return
		}
		problems, ok := errors.AsType[Problems](err)
		if !ok || len(problems) == 0 {
			t.Fatalf("%T: %v", err, err)
		}
		for _, p := range problems {
			if p == (problem.Error{}) || p.What == "" || p.Why == "" || p.Next == "" && p.What != "Invalid host key" {
				t.Errorf("%+v", p)
			}
		}
	})
}
