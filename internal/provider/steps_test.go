// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	tfjson "github.com/hashicorp/terraform-json"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/test/planned"
	"github.com/holdfastdb/terraform-provider-holdfast/test/sample"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
)

const (
	threeNodes = "nodes = { a = {}, b = {}, c = {} }"
	fiveNodes  = "nodes = { a = {}, b = {}, c = {}, d = {}, e = {} }"
)

// TestAccSteps changes a cluster under writes: an apply reports the steps that its plan named.
func TestAccSteps(t *testing.T) {
	t.Parallel()
	tf, stop := newChanging(t)
	for _, change := range []struct{ nodes, body string }{
		{threeNodes, onBoltDB},
		{fiveNodes, onBoltDB},
		{threeNodes, `raft_logstore = { backend = "boltdb", disable_log_cache = true }
settings = { "storage.max_sync_duration" = "30s" }
log = { level = "debug" }`},
	} {
		tf.configureNodes(change.nodes, change.body)
		planned := tf.planned()
		if len(planned) == 0 {
			t.Fatal("the plan names no step")
		}
		out := tf.must(0, "apply", "-auto-approve")
		tf.reported(planned)
		before, after, _ := strings.Cut(out, "Modifying...")
		if strings.Contains(before, `- "node`) {
			t.Errorf("the plan shows steps of the previous apply:\n%s", before)
		}
		irreversible := strings.Contains(before, "(cannot be undone)")
		if strings.Contains(after, "Warning: This change") != irreversible || strings.Contains(after, " will ") { // -auto-approve prints the plan's warnings last
			t.Errorf("the warnings must be true after the work too:\n%s", out)
		}
	}
	tf.testSavedPlans()
	if err := stop(); err != nil {
		t.Error(err)
	}
	tf.must(0, "destroy", "-auto-approve")
}

// testSavedPlans changes the cluster of TestAccSteps between a plan and its apply.
func (tf *workdir) testSavedPlans() {
	t := tf.t
	tf.configure(`raft_logstore = { backend = "boltdb", disable_log_cache = true }`)
	tf.planned()
	tf.putSpec("c", func(s *agentapi.Spec) { s.RaftLogStore.DisableLogCache = false })
	if _, err := tf.Node("c").Agent().Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	tf.serves(time.Minute)
	out := terraform.Unwrap(tf.must(1, "apply", "planned"))
	for _, want := range []string{plan.StaleSummary, "node c: restart engine (raft_logstore.disable_log_cache: false → true)", "Plan again"} {
		if !strings.Contains(out, want) {
			t.Errorf("the error lacks %q:\n%s", want, out)
		}
	}
	if level := tf.status("a").Spec.Log.Level; level != "debug" {
		t.Errorf("the stale plan changed the log level to %q", level)
	}

	tf.configureNodes("nodes = { a = {}, b = {}, c = { voter = false } }", `raft_logstore = { backend = "boltdb", disable_log_cache = true }`)
	tf.requireOutput(tf.must(0, "plan", "-out=planned"), "Warning: This change")
	tf.killPart("b", true) // starting an agent stops no server, so the plan stays valid
	if out := tf.must(0, "apply", "planned"); strings.Contains(out, "Warning: This change") {
		t.Errorf("the apply repeats the warnings of its plan:\n%s", out)
	}
	tf.must(0, "plan", "-detailed-exitcode")
}

// TestAccKilledSteps changes a cluster under write load, and kills each apply at the first planned step that has not
// been interrupted yet. In rotation, it also kills the agent or the engine of that step's node. The next apply resumes
// the work. Requests to a killed engine may have an unknown outcome, but no write is lost or refused.
func TestAccKilledSteps(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	tf, stop := newChanging(t)
	tf.killed = true
	killed := map[string]bool{}
	sweep := sample.Read(t)
	for _, change := range []struct{ nodes, body string }{
		{threeNodes, onBoltDB},
		{fiveNodes, `settings = { "storage.max_sync_duration" = "30s" }`},
		{threeNodes, "raft_logstore = { disable_log_cache = true }"},
	} {
		tf.configureNodes(change.nodes, change.body)
		drawn := sample.Draw(sweep, 2, tf.planned())
		isDue := func(step string) bool {
			return !killed[step] && (sweep.Extent != sample.Sample || slices.Contains(drawn, step))
		}
		for {
			steps := tf.planned()
			for i, step := range steps { // an apply reports only the steps that are necessary
				steps[i] = strings.Replace(step, planned.IfNecessary, "", 1)
			}
			// A plan lists the worst step first. Killing the apply there would complete all earlier steps.
			slices.SortStableFunc(steps, func(a, b string) int { return phaseOf(a) - phaseOf(b) })
			i := slices.IndexFunc(steps, isDue)
			if i < 0 {
				break
			}
			killed[steps[i]] = true
			tf.killAt(steps[i], true, "apply", "-auto-approve")
			if name, ok := strings.CutPrefix(steps[i], "node "); ok && len(killed)%3 > 0 {
				name, _, _ = strings.Cut(name, ":")
				tf.killPart(name, len(killed)%3 == 1)
			}
		}
		tf.must(0, "apply", "-auto-approve")
		tf.must(0, "plan", "-detailed-exitcode")
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	tf.must(0, "destroy", "-auto-approve")
}

// The leader's engine keeps running without its agent. One apply replaces that server, and another removes the next one.
func TestAccLeaderWithoutAgentLeaves(t *testing.T) {
	variation(t)
	t.Parallel()
	tf := newWorkdir(newSite(t, os.Geteuid() != 0))
	tf.configure("")
	tf.must(0, "apply", "-auto-approve")
	names := []string{"a", "b", "c", "d"}
	for range 2 {
		tf.serves(time.Minute)
		leader := tf.nodes().Leader()
		if leader == "" {
			t.Fatal("the cluster has no leader")
		}
		tf.killPart(leader, true)
		names = slices.DeleteFunc(names, func(name string) bool { return name == leader })
		tf.configureNodes("nodes = { "+strings.Join(names, " = {}, ")+" = {} }", "")
		tf.must(0, "apply", "-auto-approve")
		tf.must(0, "plan", "-detailed-exitcode")
		if got := tf.nodes().Names(); !slices.Equal(got, names) {
			t.Fatalf("the nodes are %v, want %v", got, names)
		}
	}
	if progress, err := os.ReadFile(tf.progress); !strings.Contains(string(progress), "transfer the leadership") {
		t.Errorf("neither apply transferred the leadership (%v):\n%s", err, progress)
	}
	tf.must(0, "destroy", "-auto-approve")
}

const onBoltDB = `raft_logstore = { backend = "boltdb" }`

// newChanging creates a three-node cluster and writes to it until stop is called.
func newChanging(t *testing.T) (tf *workdir, stop func() error) {
	t.Helper()
	s := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	tf = newWorkdir(s)
	tf.configure("")
	tf.must(0, "apply", "-auto-approve")
	begin, check := s.underWrites()
	begin()
	return tf, func() error { return check(nil) }
}

// killPart kills the agent or the engine of a node, if it is running.
func (tf *workdir) killPart(name string, agent bool) {
	n := tf.nodes()[name]
	pid := n.Status.Engine.PID
	if agent {
		pid = n.Status.Agent.PID
	}
	if n.Reachable() && pid != 0 {
		tf.kill(pid)
	}
}

// planned writes the plan "planned", and returns the steps that it names.
func (tf *workdir) planned() []string {
	tf.t.Helper()
	if err := os.Remove(tf.progress); err != nil && !errors.Is(err, os.ErrNotExist) {
		tf.t.Fatal(err)
	}
	tf.must(0, "plan", "-out=planned")
	cmd, out := tf.command("show", "-json", "planned")
	if err := cmd.Run(); err != nil {
		tf.t.Fatalf("%v\n%s", err, out)
	}
	var plan tfjson.Plan
	if err := json.Unmarshal(out.Bytes(), &plan); err != nil {
		tf.t.Fatal(err)
	}
	var steps []string
	for _, rc := range plan.ResourceChanges {
		after, _ := rc.Change.After.(map[string]any)
		lines, _ := after["planned_operations"].([]any)
		for _, line := range lines {
			steps = append(steps, fmt.Sprint(line))
		}
	}
	return planned.PerNode(steps)
}

// reported checks that the last apply reported each planned step, with the phases in order. The order within a phase
// may vary, because nodes receive their specs concurrently and the leader restarts last.
func (tf *workdir) reported(planned []string) {
	tf.t.Helper()
	b, err := os.ReadFile(tf.progress)
	if err != nil {
		tf.t.Fatal(err)
	}
	var told []string
	last := 0
	for line := range strings.Lines(string(b)) {
		_, line, _ = strings.Cut(strings.TrimSpace(line), " acc: ")
		if !slices.Contains(planned, line) {
			continue
		}
		told = append(told, line)
		phase := phaseOf(line)
		if phase < last {
			tf.t.Errorf("%q was reported out of order", line)
		}
		last = phase
	}
	slices.Sort(told)
	if want := slices.Sorted(slices.Values(planned)); !slices.Equal(told, want) {
		tf.t.Errorf("planned:\n  %s\nreported:\n  %s\nprogress file:\n%s", strings.Join(want, "\n  "), strings.Join(told, "\n  "), b)
	}
}

// phaseOf returns the position of a step in an apply, or -1 for other steps, such as the start of an agent.
func phaseOf(step string) int {
	phases := [][]string{{": create"}, {": leave"}, {": spec", ": join"}, {": restart", ": convert"}, {"allow new"}, {"setting "}}
	return slices.IndexFunc(phases, func(words []string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(step, w) })
	})
}
