// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"os/exec"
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

// layers is the picture in ARCHITECTURE.md, from the top. A package belongs to the layer with its longest pattern.
var layers = []struct{ name, packages string }{
	{"tests", "test/... docs/... examples/... internal/testca"},
	{"programs", ". cmd/... hostagent internal/packaging"},
	{"provider and command line", "internal/provider internal/resources/... internal/env internal/apiclient internal/diags internal/protocol internal/progress hostagent/cli/..."},
	{"cluster", "internal/cluster/..."},
	{"host agent", "hostagent/... internal/enroll internal/problem"},
	{"node", "engine/node"},
	{"client node", "engine/internal/clientnode"},
	{"front end", "engine/internal/frontend"},
	{"HTTP API", "engine/httpapi/... engine/console"},
	{"features", "engine/internal/session engine/internal/catalog engine/internal/auth engine/internal/enrollment engine/internal/setup engine/internal/migrate engine/internal/backup/live"},
	{"membership", "engine/internal/membership engine/internal/repair engine/internal/survey engine/internal/statehash engine/internal/discovery engine/internal/placement/live"},
	{"replica", "engine/internal/replica"},
	{"replication", "engine/internal/raftnet/... engine/internal/raftlog engine/internal/forward engine/internal/stores"},
	{"server port", "engine/internal/peernet"},
	{"contracts", "engine/internal/feature engine/internal/contract"},
	{"components", `engine/kv engine/failover engine/logstore/... engine/verify engine/store engine/vfs/... engine/mountinfo engine/options
		engine/telemetry engine/internal/acl engine/internal/admission engine/internal/backup/... engine/internal/brief engine/internal/checks engine/internal/damage engine/internal/distance
		engine/internal/divergence engine/internal/gossip engine/internal/lineage engine/internal/names engine/internal/prepared
		engine/internal/balancer engine/internal/compress engine/internal/login engine/internal/filter engine/internal/pattern engine/internal/placement engine/internal/probe engine/internal/servicedef engine/internal/profiling engine/internal/quorum engine/internal/readiness engine/internal/relay engine/internal/revocation engine/internal/socket engine/internal/stdlog`},
	{"base", `engine/api engine/internal/checked engine/internal/direct engine/internal/seal
		internal/aclrules internal/backupcrypt internal/build internal/enroll/protocol internal/health internal/memlimit internal/memlock internal/migration internal/nearest internal/nodename internal/reclaim internal/resident internal/step internal/textfile/...`},
}

// layerOf returns the index of a package's layer, or -1.
func layerOf(pkg string) int {
	found, longest := -1, 0
	for i, layer := range layers {
		for _, p := range patterns(layer.packages) {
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
			if other := layerOf(imported); other >= 0 && other < own {
				t.Errorf("%s (%s) imports %s (%s), which is above it", pkg, layers[own].name, imported, layers[other].name)
			}
		}
	}
}

const (
	raft      = "github.com/hashicorp/raft/..."
	terraform = `github.com/hashicorp/terraform-plugin-framework/... github.com/hashicorp/terraform-plugin-go/... github.com/hashicorp/terraform-plugin-log/...
		internal/provider internal/resources/... internal/env internal/diags`
	libraries = "github.com/... golang.org/... go.etcd.io/... google.golang.org/... cloud.google.com/... filippo.io/..."
)

// TestLinks checks the restrictions that the order of the layers does not imply, for direct and indirect imports.
func TestLinks(t *testing.T) {
	deps := listPackages(t, ".Deps")
	for _, tc := range []struct{ packages, never, why string }{
		{".", raft + " go.etcd.io/bbolt/... engine/node engine/kv hostagent/cli/...", "the provider only talks to agents and APIs"},
		{"cmd/holdfast", terraform + " cloud.google.com/go/auth/... cloud.google.com/go/compute/apiv1/... google.golang.org/grpc/...", "the host agent is independent of Terraform, and stays small"},
		{"internal/cluster/...", terraform + " engine/node " + raft, "a cluster can be managed without Terraform, and without an engine"},
		{"internal/cluster/platform/...", "internal/cluster/run internal/cluster/plan internal/cluster/spec internal/cluster/observe", "a platform does not call back"},
		{"internal/cluster/plan", "internal/cluster/run", "planning does not act"},
		{"internal/cluster/run", "cloud.google.com/... google.golang.org/...", "an apply needs only the platform that it is given"},
		{"hostagent/pki", raft + " engine/node", "certificates are issued without an engine"},
		{"hostagent/rotation", libraries + " hostagent/pki", "the provider links it, and it handles no keys"},
		{"hostagent/agentapi engine/api internal/health internal/textfile", libraries, "clients link the standard library only"},
		{"engine/console", raft + " engine/httpapi", "the console knows only the API's types"},
		{"engine/httpapi", raft, "the HTTP API reaches a server through its Backend"},
		{"engine/internal/session engine/internal/catalog engine/internal/auth engine/internal/setup engine/internal/backup/live engine/internal/feature", raft + " engine/internal/replica",
			"a feature reaches its replica through package feature"},
		{"engine/internal/frontend engine/internal/clientnode", "engine/internal/replica engine/internal/stores", "a client node has no data"},
		{"engine/kv", raft + " engine/vfs engine/store engine/options engine/telemetry", "the state machine has no clock and no I/O"},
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

// listPackages returns a field of go list for each package of the module.
func listPackages(t *testing.T, field string) map[string][]string {
	t.Helper()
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
