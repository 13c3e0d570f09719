// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/walkthrough"
)

var withGuests = flag.Bool("guests", false, "run TestGuests, which boots virtual machines and takes minutes on emulated CPUs")

// slow raises the failover threshold for emulated CPUs and disks, so that only the injected stalls trigger a failover.
const slow = `
resource "holdfast_cluster" "this" {
  settings = { "storage.wal_failover.unhealthy_op_threshold" = "1s" }
}
`

// TestGuests creates a cluster of virtual machines, and stalls the leader's data disk as in the WAL failover
// walkthrough, through the engine's systemd control group.
func TestGuests(t *testing.T) {
	if !*withGuests {
		t.Skip("requires -guests, which make test-long SUITE=gce-vm passes")
	}
	c := newCloud(t, ofGuests)
	c.tf.File(t, "slow_override.tf", slow)
	began := time.Now()
	c.tf.Apply(t)
	t.Logf("a leader %s after the apply began; progress:\n%s", time.Since(began).Round(time.Second), c.tf.Progress())
	c.tf.AwaitEmptyPlan(t)

	nodes := c.nodes()
	n := leader(t, nodes)
	shell := c.newShell(n.name)
	defer shell.Drop()
	say := func(command string) string {
		t.Helper()
		out, err := shell.Run(t.Context(), command)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(out)
	}
	const engine = "systemctl show --property=MainPID --value holdfast-engine.service"
	pid := say(engine)
	l := drive(t, nodes)
	stalls, samples := walkthrough.Node{Name: n.name, Shell: shell, Numbers: say("findmnt --noheadings --output MAJ:MIN /srv/holdfast/data1"), Store: n.store}.Run(t, walkthrough.Flip, l)
	survived := say(engine) == pid
	t.Logf("on %s; the engine survived the last stall: %v", n.name, survived)
	walkthrough.Flips(t, stalls, samples, survived)
	l.NothingLost(t)

	c.tf.AwaitEmptyPlan(t)
	c.tf.Must(t, 0, "apply", "-refresh-only", "-auto-approve", "-input=false")
	out := c.tf.Must(t, 0, "show")
	t.Log(out)
	if strings.Count(out, `engine           = "running"`) != 3 || strings.Count(out, `agent            = "running"`) != 3 {
		t.Error("terraform show does not list three running engines and agents")
	}
	c.tf.Must(t, 0, "destroy", "-auto-approve", "-input=false")
	if left := c.left(); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
