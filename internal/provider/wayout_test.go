// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/test/scratch"
)

// TestAccWayOut damages clusters in various ways, and checks that some command can recover from each. Each row is a
// kind of damage, and each column is a command. A cell is empty if the command succeeds. Otherwise it holds text from
// the error, which names a command that works. A refused command changes nothing, so the commands run in sequence on
// one cluster, and a command that an error recommends runs after that error.
func TestAccWayOut(t *testing.T) {
	variation(t)
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("requires root for removable disks")
	}
	const (
		destroy = "run terraform destroy"
		noAgent = "apply a configuration with the same name"
		noPlace = "run terraform apply"
		stateRm = "terraform state rm"
		restore = "Set restore_from"
	)
	var rows sync.WaitGroup
	defer rows.Wait()
	atOnce := make(chan struct{}, 5) // the rows spend most of their time waiting
	for _, d := range []struct {
		name   string
		damage func(*damaged)
		// The expected error of each command. lower is an apply that disables deletion protection, and destroy runs
		// after it.
		plan, imports, apply, lower, destroy string
	}{
		{name: "a destroy was interrupted", damage: (*damaged).halfDestroyed, imports: noPlace},
		{name: "an apply was interrupted", damage: (*damaged).interrupted, imports: noAgent},
		{name: "it was replaced with create_before_destroy", damage: (*damaged).replaced},
		{name: "all processes ended and disks unmounted", damage: (*damaged).dead, imports: noAgent},
		{name: "a data disk is gone", damage: (*damaged).diskGone, imports: noAgent, apply: restore, lower: restore},
		{name: "cluster.json is gone", damage: func(d *damaged) {
			d.remove("cluster.json")
			d.must(0, "plan", "-detailed-exitcode") // the copy is complete
		}},
		{name: "cluster.json and its copy are gone", damage: func(d *damaged) { d.remove("cluster.json", "bin/cluster.json") }, plan: destroy, imports: destroy, apply: destroy},
		{name: "the directory was deleted under it", damage: (*damaged).directoryGone, imports: noPlace, apply: restore, lower: restore},
		{name: "the machine is gone, and its keys", damage: func(d *damaged) { d.dead(); d.directoryGone() }, imports: noPlace, apply: restore, lower: restore},
		{name: "another cluster is in its place", damage: (*damaged).another, plan: stateRm, apply: stateRm, lower: stateRm, destroy: stateRm},
	} {
		rows.Go(func() {
			atOnce <- struct{}{}
			defer func() { <-atOnce }()
			t.Run(d.name, func(t *testing.T) {
				s := newSite(t, false)
				c, state := &damaged{workdir: newWorkdir(s)}, newWorkdir(s)
				state.configureSingleNode("acc", guarded)
				c.configured(guarded)
				c.must(0, "apply", "-auto-approve")
				d.damage(c)
				check := func(command, refusal string, args ...string) {
					t.Helper()
					w := c.workdir
					if command == "import" {
						w = state
					}
					code, out := w.run(args...)
					if code != min(len(refusal), 1) {
						t.Errorf("%s: exit code %d:\n%s", command, code, out)
					}
					c.requireOutput(out, refusal)
				}
				check("plan", d.plan, "plan")
				check("import", d.imports, "import", "holdfast_cluster.c", "local:"+s.dir)
				check("apply", d.apply, "apply", "-auto-approve")
				if d.apply == "" { // the apply repaired the damage
					d.damage(c)
				}
				c.configured(open)
				check("apply that only lowers the protection", d.lower, "apply", "-auto-approve")
				check("destroy", d.destroy, "destroy", "-auto-approve")
				if d.destroy == stateRm {
					c.forget()
					return
				}
				for _, left := range leftovers(s.dir) {
					t.Error("left behind: " + left)
				}
			})
		})
	}
}

// damaged is a one-node cluster with a key, with methods that damage it.
type damaged struct {
	*workdir
	keyless bool
}

func (d *damaged) configured(protection string) {
	d.configureSingleNode("acc", protection)
	if d.keyless {
		d.file("key.tf", "")
		return
	}
	d.file("key.tf", `
resource "holdfast_kv" "k" {
  location   = holdfast_cluster.c.location
  cluster_id = holdfast_cluster.c.id
  key        = "k"
  value      = "v"
}
`)
}

// dead kills all processes and unmounts the disks, as a reboot does.
func (d *damaged) dead() {
	d.t.Helper()
	st := d.status("a")
	d.kill(st.Agent.PID)
	d.kill(st.Engine.PID)
	for _, disk := range []string{"data1", "side"} {
		d.eventually(10*time.Second, func() error { return unix.Unmount(filepath.Join(d.site.dir, "nodes", "a", disk), 0) })
	}
}

func (d *damaged) diskGone() {
	d.t.Helper()
	d.dead()
	d.remove("disks/a-data1.img")
}

func (d *damaged) remove(files ...string) {
	d.t.Helper()
	for _, f := range files {
		if err := os.Remove(filepath.Join(d.site.dir, f)); err != nil && !errors.Is(err, os.ErrNotExist) {
			d.t.Fatal(err)
		}
	}
}

func (d *damaged) directoryGone() {
	d.t.Helper()
	if err := scratch.Wipe(d.site.dir); err != nil {
		d.t.Fatal(err)
	}
}

// cleared destroys the cluster outside Terraform. If words is not empty, the destroy is interrupted at the first progress
// message that contains it.
func (d *damaged) cleared(words string) {
	d.t.Helper()
	_, id, _, err := d.Adopt(d.t.Context())
	if err != nil {
		d.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(d.t.Context())
	defer cancel()
	err = d.Destroy(ctx, id, func(line string) {
		if words != "" && strings.Contains(line, words) {
			cancel()
		}
	})
	if (err != nil) != (words != "") {
		d.t.Fatalf("destroyed until %q: %v", words, err)
	}
}

func (d *damaged) halfDestroyed() { d.cleared("stopping the engine") }

// interrupted simulates Ctrl-C during the cluster's creation.
func (d *damaged) interrupted() {
	d.t.Helper()
	d.cleared("")
	if err := os.Remove(filepath.Join(d.dir, "terraform.tfstate")); err != nil {
		d.t.Fatal(err)
	}
	d.keyless = true // the key would be a second resource to apply
	d.configured(guarded)
	out := d.signalAt("formatting disk", syscall.SIGINT, false, "apply", "-auto-approve")
	d.requireOutput(out, "it was interrupted", "the next apply replaces it")
	if strings.Contains(out, "choose another size") {
		d.t.Errorf("an interruption is reported as a bad disk:\n%s", out)
	}
}

func (d *damaged) replaced() {
	d.t.Helper()
	d.configured(open + "\nlifecycle { create_before_destroy = true }")
	d.must(0, "apply", "-auto-approve")
	d.requireOutput(d.must(1, "apply", "-auto-approve", "-replace=holdfast_cluster.c"), "Remove create_before_destroy")
	d.configured(guarded)
}

// another destroys the cluster outside Terraform, and creates a new one at its location from another state.
func (d *damaged) another() {
	d.t.Helper()
	d.cleared("")
	other := newWorkdir(d.site)
	other.configureSingleNode("acc", open)
	other.must(0, "apply", "-auto-approve")
}

// forget removes all resources from the state, and checks that the next plan adopts the existing cluster.
func (d *damaged) forget() {
	d.t.Helper()
	cmd, out := d.command("state", "rm", "holdfast_cluster.c", "holdfast_kv.k")
	if err := <-d.start(cmd); err != nil {
		d.t.Fatalf("%v: %s", err, out)
	}
	d.configured(guarded)
	d.requireOutput(d.must(0, "plan"), "This change adopts an existing cluster")
}
