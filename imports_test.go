// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/holdfastdb/terraform-provider-holdfast"

// A pattern is an import path, relative for this module's packages. With the suffix "/..." it includes everything below.
type pattern string

func (p pattern) matches(pkg string) bool {
	dir, tree := strings.CutSuffix(string(p), "/...")
	return pkg == dir || tree && strings.HasPrefix(pkg, dir+"/")
}

func patterns(list string) (all []pattern) {
	for field := range strings.FieldsSeq(list) {
		all = append(all, pattern(field))
	}
	return all
}

func matchesAny(list, pkg string) bool {
	return slices.ContainsFunc(patterns(list), func(p pattern) bool { return p.matches(pkg) })
}

// layers is the folder tree of ARCHITECTURE.md, from the top. A package belongs to the layer with its longest pattern.
var layers = []string{
	"test/... docs/... examples/...",
	". cmd/... internal/packaging internal/manual",
	"internal/provider/...",
	"internal/resources/...",
	"internal/cli/...",
	"internal/daemon/...",
	"internal/command/...",
	"internal/cluster/...",
	"hostagent/...",
	"internal/engineconfig/...",
	"engine/node engine/offline",
	"engine/internal/server/...",
	"engine/internal/console engine/internal/endpoint/...",
	"engine/internal/features/...",
	"engine/internal/consensus/...",
	"engine/internal/service/...",
	"engine/internal/peer/...",
	"engine/internal/limits/...",
	"engine/internal/access/...",
	"engine/internal/backup/...",
	"engine/...",
	"engine/internal/base/... engine/internal/limits/budget engine/internal/limits/cpugate engine/internal/limits/keyedsem",
	"engine/kv/...",
	"internal/shared/...",
}

// everywhere lists the packages that every layer may import: the wire types and the file system.
const everywhere = "engine/api engine/options engine/vfs hostagent/agentapi"

// layerOf returns the index of a package's layer, or -1.
func layerOf(pkg string) int {
	found, longest := -1, 0
	for i, layer := range layers {
		for _, p := range patterns(layer) {
			length := len(strings.TrimSuffix(string(p), "..."))
			if string(p) == pkg {
				length = len(pkg) + 2 // more specific than the tree below it
			}
			if p.matches(pkg) && length > longest {
				found, longest = i, length
			}
		}
	}
	return found
}

// TestLayers checks that every package has a layer, and imports nothing from a higher one.
func TestLayers(t *testing.T) {
	for pkg, imports := range listPackages(t, ".Imports") {
		own := layerOf(pkg)
		if own < 0 {
			t.Errorf("%s belongs to no layer: add it here and to ARCHITECTURE.md", pkg)
			continue
		}
		for _, imported := range imports {
			if other := layerOf(imported); other >= 0 && other < own && !matchesAny(everywhere, imported) {
				t.Errorf("%s imports %s, which is above it", pkg, imported)
			}
		}
	}
}

// TestArchitectureCoversEveryPackage compares the map in ARCHITECTURE.md with the folders. An unindented line of the map
// names folders, and the indented lines below it name their subfolders. A name covers everything below it, unless it
// has such lines.
func TestArchitectureCoversEveryPackage(t *testing.T) {
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Layers\n")
	coversBelow := map[string]bool{".": false}
	var parent string
	for line := range strings.Lines(strings.Trim(fenced.FindString(section), "`\n")) {
		names, _, _ := strings.Cut(strings.TrimSpace(line), "  ")
		for name := range strings.SplitSeq(names, ", ") {
			path := filepath.Clean(name)
			if strings.HasPrefix(line, " ") {
				path, coversBelow[parent] = filepath.Join(parent, name), false
			} else {
				parent = path
			}
			coversBelow[path] = true
			if _, err := os.Stat(path); err != nil {
				t.Errorf("the map in ARCHITECTURE.md names %s: %v", path, err)
			}
		}
	}
	walk(t, ".go", func(path, _ string) {
		pkg := filepath.Dir(path)
		_, covered := coversBelow[pkg]
		for dir := pkg; !covered && dir != "."; dir = filepath.Dir(dir) {
			covered = coversBelow[dir]
		}
		if !covered {
			t.Errorf("the map in ARCHITECTURE.md lacks %s", pkg)
			coversBelow[pkg] = false // report each package once
		}
	})
}

const (
	raft      = "github.com/hashicorp/raft/..."
	terraform = `github.com/hashicorp/terraform-plugin-framework/... github.com/hashicorp/terraform-plugin-go/... github.com/hashicorp/terraform-plugin-log/...
		internal/provider internal/resources/...`
	cloudSDKs = "github.com/aws/... github.com/Azure/... cloud.google.com/... google.golang.org/api/... golang.org/x/oauth2/..."
	libraries = "github.com/... golang.org/... go.etcd.io/... google.golang.org/... cloud.google.com/... filippo.io/..."
)

// TestLinks checks the restrictions that the order of the layers does not imply, for direct and indirect imports.
func TestLinks(t *testing.T) {
	deps := listPackages(t, ".Deps")
	for _, tc := range []struct{ packages, never, why string }{
		{".", raft + " go.etcd.io/bbolt/... engine/node engine/kv internal/cli/...", "the provider only talks to agents and APIs"},
		{"cmd/holdfast", terraform + " cloud.google.com/go/auth/... cloud.google.com/go/compute/apiv1/... google.golang.org/grpc/...", "the host agent is independent of Terraform, and stays small"},
		{"internal/cluster/...", terraform + " engine/node " + raft, "a cluster can be managed without Terraform, and without an engine"},
		{"internal/cluster/platform/...", "internal/cluster/run internal/cluster/plan internal/cluster/spec internal/cluster/observe", "a platform does not call back"},
		{"internal/cluster/plan", "internal/cluster/run", "planning does not act"},
		{"internal/cluster/plan", "internal/cluster/platform/gce/model", "a platform describes its own steps"},
		{"internal/cluster/platform/gce/model", "cloud.google.com/... google.golang.org/... github.com/googleapis/...", "the planner decides over plain values"},
		{"internal/cluster/run", "cloud.google.com/... google.golang.org/...", "an apply needs only the platform that it is given"},
		{"engine/internal/consensus/... engine/internal/features/... internal/engineconfig hostagent/agent", cloudSDKs, "only code that calls a cloud waits for its SDK to compile"},
		{"internal/shared/pki", raft + " engine/node", "certificates are issued without an engine"},
		{"hostagent/rotation", libraries + " internal/shared/pki", "the provider links it, and it handles no keys"},
		{"hostagent/agentapi engine/api internal/shared/health internal/shared/textfile", libraries, "clients link the standard library only"},
		{"engine/...", "hostagent/...", "an engine runs without a host agent"},
		{"engine/internal/console", raft + " engine/internal/endpoint/...", "the console knows only the API's types"},
		{"engine/internal/endpoint/...", raft, "the HTTP API reaches a server through its Backend"},
		{"engine/internal/features/session engine/internal/features/catalog engine/internal/features/resolver engine/internal/features/setup engine/internal/features/backups engine/internal/base/feature", raft + " engine/internal/consensus/replica",
			"a feature reaches its replica through package feature"},
		{"engine/internal/server/frontend engine/internal/server/clientnode", "engine/internal/consensus/replica engine/internal/consensus/stores", "a client node has no data"},
		{"engine/kv", raft + " engine/vfs internal/shared/store engine/options internal/shared/telemetry", "the state machine has no clock and no I/O"},
	} {
		matched := false
		for pkg, linked := range deps {
			if !matchesAny(tc.packages, pkg) {
				continue
			}
			matched = true
			for _, dep := range linked {
				if matchesAny(tc.never, dep) {
					t.Errorf("%s links %s: %s", pkg, dep, tc.why)
				}
			}
		}
		if !matched {
			t.Errorf("no package matches %q", tc.packages)
		}
	}
}

// TestLinkedWithCapnslog checks that every package that links capnslog also restores the standard logger.
func TestLinkedWithCapnslog(t *testing.T) {
	const capnslog, stdlog = "github.com/coreos/pkg/capnslog", "engine/internal/base/stdlog"
	needed := false
	for pkg, linked := range listPackages(t, ".Deps") {
		if !slices.Contains(linked, capnslog) {
			continue
		}
		needed = true
		if pkg != stdlog && !slices.Contains(linked, stdlog) {
			t.Errorf("importing %s replaces the standard logger: import %s next to raft-wal", pkg, stdlog)
		}
	}
	if !needed {
		t.Errorf("capnslog is no longer linked: delete %s", stdlog)
	}
}

// listPackages returns a field of go list for each package of the module.
func listPackages(t *testing.T, field string) map[string][]string {
	t.Helper()
	// Go's test cache notices only changes of files that this process has read.
	for _, suffix := range []string{".go", ".mod"} {
		walk(t, suffix, func(_, _ string) {})
	}
	out, err := exec.CommandContext(t.Context(), "go", "list", "-f", `{{.ImportPath}} {{join `+field+` " "}}`, "./...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	all := map[string][]string{}
	for line := range strings.Lines(strings.NewReplacer(module+"/", "", module, ".").Replace(string(out))) {
		fields := strings.Fields(line)
		all[fields[0]] = fields[1:]
	}
	return all
}
