// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package terraform

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var refreshNodes = flag.Int("nodes", 50, "size of the cluster that BenchmarkRefresh creates")

// BenchmarkRefresh measures a whole terraform plan, which includes the refresh, of a healthy local cluster with three
// voters, two non-voters, and clients.
//
//holdfast:suite bench-refresh
func BenchmarkRefresh(b *testing.B) {
	tf := New(b, "drift-check")
	nodes := map[string]any{}
	for i := range *refreshNodes {
		var node map[string]bool
		switch {
		case i < 3:
			node = map[string]bool{"voter": true}
		case i < 5:
			node = map[string]bool{"voter": false}
		default:
			node = map[string]bool{"server": false}
		}
		nodes[fmt.Sprintf("n%02d", i)] = node
	}
	tf.JSON(b, "nodes_override.tf.json", map[string]any{"resource": map[string]any{"holdfast_cluster": map[string]any{"this": map[string]any{
		"nodes": nodes, "timeouts": map[string]string{"create": "4m"},
	}}}})
	dir, err := os.MkdirTemp("", "refresh") //nolint:usetesting // the agents' sockets need a short path
	if err != nil {
		b.Fatal(err)
	}
	tf.Env = append(tf.Env, "TF_VAR_directory="+filepath.Join(dir, "c"))
	defer func() {
		tf.Must(b, 0, "destroy", "-auto-approve")
		if err := os.RemoveAll(dir); err != nil {
			b.Error(err)
		}
	}()
	tf.Must(b, 0, "apply", "-auto-approve")
	for b.Loop() {
		if out := tf.Must(b, 0, "plan", "-detailed-exitcode"); strings.Count(out, "Warning:") > 1 { // one is about development overrides
			b.Fatalf("the plan of a healthy cluster warns:\n%s", out)
		}
	}
	b.ReportMetric(b.Elapsed().Seconds()/float64(b.N), "s/plan")
}
