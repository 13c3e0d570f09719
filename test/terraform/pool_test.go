// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package terraform

import (
	"cmp"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

var (
	poolClients = flag.Int("clients", 100, "number of client nodes that BenchmarkPool creates")
	poolBatch   = flag.Int("batch", 10, "batch size of BenchmarkPool")
)

const poolConfig = `
resource "holdfast_client_pool" "web" {
  location     = holdfast_cluster.this.location
  cluster_id   = holdfast_cluster.this.id
  name         = "web"
  nodes        = { for i in range(%d) : "web-${i}" => {} }
  batch_size   = %d
  max_failures = 1
  dns_config   = { node_ttl = %q }
}
`

// BenchmarkPool compares the CPU time of an empty plan for three local servers with and without a pool. It then changes an option
// that restarts the pool, and does so again while another program has the port of one node.
//
//holdfast:suite bench-pool
func BenchmarkPool(b *testing.B) {
	tf := New(b, "drift-check")
	dir, err := os.MkdirTemp("", "pool") //nolint:usetesting // the agents' sockets need a short path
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
	apply := func(ttl string) {
		tf.File(b, "pool.tf", fmt.Sprintf(poolConfig, *poolClients, *poolBatch, ttl))
		tf.Must(b, 0, "apply", "-auto-approve")
	}
	tf.Must(b, 0, "apply", "-auto-approve")
	alone := planCPU(b, tf)
	apply("1s")
	withPool := planCPU(b, tf)
	b.Logf("empty plan: %.2f CPU seconds for the servers, %.2f with %d client nodes (%.1f times)", alone, withPool, *poolClients, withPool/alone)

	apply("2s")
	b.Logf("one option, batch size %d: %s", *poolBatch, rollout(b, tf.Progress(), *poolClients))
	takePort(b, agentapi.NewClient(filepath.Join(dir, "c", "nodes", "web-0", "agent.sock")))
	apply("3s")
	b.Logf("the same with a broken node: %s", rollout(b, tf.Progress(), *poolClients-1))
}

// planCPU returns the median CPU seconds that Terraform and the provider take for an empty plan.
func planCPU(b *testing.B, tf *Dir) float64 {
	b.Helper()
	var all []float64
	for range 3 {
		c := tf.Start(b, "plan", "-detailed-exitcode")
		if code, out := c.Wait(b); code != 0 {
			b.Fatalf("the plan is not empty:\n%s", out)
		}
		all = append(all, (c.cmd.ProcessState.UserTime() + c.cmd.ProcessState.SystemTime()).Seconds())
	}
	slices.Sort(all)
	return all[1]
}

// takePort stops an engine, and listens on its port until the benchmark ends.
func takePort(b *testing.B, agent *agentapi.Client) {
	b.Helper()
	st, err := agent.Status(b.Context())
	if err == nil {
		_, err = agent.Stop(b.Context())
	}
	if err != nil {
		b.Fatal(err)
	}
	l, err := net.Listen("tcp", st.Engine.HTTPAddress)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = l.Close() })
}

// rollout describes the work on the nodes that have succeeded, of which there must be want. Batches overlap, so a round is the
// mean time of one node.
func rollout(b *testing.B, progress string, want int) string {
	b.Helper()
	started := map[string]time.Time{}
	var first, last time.Time
	var work time.Duration
	finished := 0
	for line := range strings.Lines(progress) {
		var clock, pool, node, event string
		if _, err := fmt.Sscanf(line, "%s %s node %s %s\n", &clock, &pool, &node, &event); err != nil {
			continue
		}
		at, err := time.Parse("15:04:05.000", clock)
		if err != nil {
			b.Fatal(err)
		}
		switch event {
		case "started":
			started[node] = at
			first = cmp.Or(first, at)
		case "finished":
			work += at.Sub(started[node])
			last = at
			finished++
		}
	}
	if finished != want {
		b.Fatalf("%d nodes have finished, want %d:\n%s", finished, want, progress)
	}
	took := last.Sub(first).Seconds()
	return fmt.Sprintf("%d nodes in %.1f s, or %.1f rounds", finished, took, took*float64(finished)/work.Seconds())
}
