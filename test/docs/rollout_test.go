// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"fmt"
	"strings"
	"testing"
)

// TestRolloutControls checks what the guide to pipelines promises of applies that are killed or repeated, with a cluster file. It
// fails if the agent does not record the wait, or if a soaking server does not go first.
func TestRolloutControls(t *testing.T) {
	t.Parallel()
	config := func(backend, rollout string) string {
		return threeServers + fmt.Sprintf("raft_logstore = { backend = %q }\nrollout = { %s }\n", backend, rollout)
	}
	const apply, forAnHour = "holdfast cluster apply -auto-approve cluster.hcl", `min_healthy_time = "1h"`
	c := newCluster(t, config("wal", "allow_restarts = false, "+forAnHour)) // neither concerns a new cluster
	s := c.owner
	converted := func() string {
		return s.run("find data/nodes -name raft.db | cut -d/ -f3 | sort | xargs")
	}
	// killedInWait starts an apply, and kills it once it waits. It returns the server that it waited for.
	killedInWait := func() string {
		s.run("(exec " + apply + " </dev/null >apply.log 2>&1) & pid=$!")
		s.until("grep 'wait until it has stayed healthy for 1h' apply.log")
		s.run(`kill -KILL "$pid"`)
		return capture(t, s.run("cat apply.log"), `node (\w): wait until it has stayed healthy for 1h`)
	}

	c.configure(config("boltdb", "allow_restarts = false"))
	s.run(prints(apply, "This change restarts servers"))
	if got := converted(); got != "" {
		t.Fatalf("a refused apply has converted %s", got)
	}

	c.configure(config("boltdb", forAnHour))
	canary := killedInWait()
	if again := killedInWait(); again != canary || converted() != canary {
		t.Fatalf("the first apply waited for %s, and the second for %s; converted: %s", canary, again, converted())
	}

	t.Log("the revert does not wait for the canary, although its engine is down")
	c.engine(canary, "stop")
	c.configure(config("wal", forAnHour))
	if waited := killedInWait(); waited != canary || converted() != "" {
		t.Fatalf("the revert waited for %s; converted: %s", waited, converted())
	}

	t.Log("a whole rollout")
	c.apply(config("boltdb", `min_healthy_time = "2s"`))
	if got := converted(); got != "a b c" {
		t.Errorf("converted: %s", got)
	}
	s.until("holdfast cluster plan -detailed-exitcode cluster.hcl")

	t.Log("a timeout below the wait restarts nothing")
	c.configure(config("wal", forAnHour) + `timeouts = { update = "30m" }`)
	s.run(prints(apply, "too little time left"))

	t.Log("a server leaves only after its successor has stayed healthy")
	c.configure(strings.Replace(config("boltdb", forAnHour), "c = {}", "d = {}", 1))
	if waited := killedInWait(); waited != "d" || converted() != "a b c d" {
		t.Errorf("the replacement waited for %s; servers: %s", waited, converted())
	}
}

// TestBackupAction invokes the action of the guide to pipelines.
func TestBackupAction(t *testing.T) {
	t.Parallel()
	if _, err := newShell(t).try(`terraform version -json | jq -e '.terraform_version | split(".")[1] | tonumber >= 14'`); err != nil {
		t.Skip("actions need Terraform 1.14 or later")
	}
	dir := t.TempDir()
	c := newTerraformCluster(t, fmt.Sprintf("nodes = { a = {} }\nbackup = { destination = %q }\n", "file://"+dir))
	provider := fmt.Sprintf("provider \"holdfast\" { location = %q }\n", "local:"+c.owner.dir+"/data")
	c.owner.write("action.tf", provider+ref{guide("pipeline"), `action "holdfast_backup"`}.find(t).Text)
	const invoke = "terraform apply -auto-approve -invoke=action.holdfast_backup.now"
	c.owner.run(prints("HOLDFAST_READ_ONLY=true "+invoke, "The provider is read-only"))
	name := capture(t, c.owner.run(invoke), `Saved and verified (\S+)`)
	c.owner.run("holdfast snapshot verify " + dir + "/" + name)
}
