// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

var nodeCounts = flag.String("nodes", "3,100", "the rising numbers of nodes for BenchmarkThroughIAP, separated by commas")

const benchmarkPool = `resource "holdfast_client_pool" "web" {
  location   = holdfast_cluster.this.location
  cluster_id = holdfast_cluster.this.id
  name       = "web"
  nodes      = { for i in range(%d) : "web-${i}" => {} }
}
`

// BenchmarkThroughIAP measures an empty plan and holdfast status from outside the network. The cluster has three servers, and a
// pool has the other nodes. The emulator's gcloud creates them, and Google's is measured if gcloudVariable is set.
func BenchmarkThroughIAP(b *testing.B) {
	if os.Getenv(projectVariable) != "" {
		b.Skip("it needs the emulator's relay")
	}
	k := ofContainers.lenient().fromLaptop()
	k.config.Token = "of-the-benchmark"
	k.config.Quota = map[string]float64{"CPUS": 1e4, "N2_CPUS": 1e4, "INSTANCES": 1e4, "DISKS_TOTAL_GB": 1e6, "SSD_TOTAL_GB": 1e6}
	c := newCloud(b, k)
	c.tf.Record, c.tf.Timeout = nil, 2*time.Hour
	c.tf.Env = append(c.tf.Env, "GOOGLE_OAUTH_ACCESS_TOKEN="+k.config.Token, "HOLDFAST_SSH_PRIVATE_KEY_FILE="+c.keyFile)
	c.configure("machine_type", "n2-standard-2")
	measured := slices.Concat(c.tf.Env, realGcloud(b, c.endpoint))
	for text := range strings.SplitSeq(*nodeCounts, ",") {
		nodes, err := strconv.Atoi(text)
		must(b, err)
		if clients := nodes - len(c.zones); clients > 0 {
			c.tf.File(b, "pool.tf", fmt.Sprintf(benchmarkPool, clients))
		}
		c.tf.Apply(b)
		b.Run("plan/nodes="+text, func(b *testing.B) {
			measure(b, c.tf.Path, measured, c.tf.Program(), "plan", "-detailed-exitcode", "-input=false", "-no-color")
		})
		b.Run("status/nodes="+text, func(b *testing.B) {
			measure(b, c.tf.Path, measured, terraform.Built(b), "status", "-location", "gce:"+c.project+"/"+c.name)
		})
	}
}

// measure runs a command, and reports the peak memory of it and its descendants, and its tunnels.
func measure(b *testing.B, dir string, env []string, program string, args ...string) {
	b.Helper()
	var peakKB, peakTunnels int
	started := map[int]bool{}
	for b.Loop() {
		var out bytes.Buffer
		cmd := exec.CommandContext(b.Context(), program, args...)
		cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = dir, env, &out, &out
		must(b, cmd.Start())
		exited := make(chan error, 1)
		go func() { exited <- cmd.Wait() }()
		for running := true; running; {
			select {
			case err := <-exited:
				if running = false; err != nil {
					b.Fatalf("%v:\n%s", err, terraform.Tail(out.String(), 60))
				}
			case <-time.After(100 * time.Millisecond):
				kb, tunnels := sampleProcesses(cmd.Process.Pid)
				peakKB, peakTunnels = max(peakKB, kb), max(peakTunnels, len(tunnels))
				for _, pid := range tunnels {
					started[pid] = true
				}
			}
		}
	}
	b.ReportMetric(float64(peakKB)/1024, "peak-MiB")
	b.ReportMetric(float64(peakTunnels), "peak-gclouds")
	b.ReportMetric(float64(len(started))/float64(b.N), "seen-gclouds/op")
	if peakTunnels > model.MaxTunnels {
		b.Errorf("%d gcloud processes ran concurrently", peakTunnels)
	}
}

var proportionalSize = regexp.MustCompile(`(?m)^Pss: +(\d+) kB`)

// sampleProcesses returns the proportional set size of a process and its descendants, and those that are tunnels. A process that
// exits meanwhile is not counted.
func sampleProcesses(pid int) (kb int, tunnels []int) {
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	rollup, _ := os.ReadFile(filepath.Join(dir, "smaps_rollup"))
	if m := proportionalSize.FindSubmatch(rollup); m != nil {
		kb, _ = strconv.Atoi(string(m[1]))
	}
	var children []string
	lists, _ := filepath.Glob(filepath.Join(dir, "task", "*", "children"))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		children = append(children, strings.Fields(string(text))...)
	}
	for _, child := range children {
		id, _ := strconv.Atoi(child)
		childKB, childTunnels := sampleProcesses(id)
		kb, tunnels = kb+childKB, append(tunnels, childTunnels...)
	}
	if line, _ := os.ReadFile(filepath.Join(dir, "cmdline")); bytes.Contains(line, []byte("start-iap-tunnel")) {
		return kb, []int{pid} // gcloud's script forks before it starts Python
	}
	return kb, tunnels
}
