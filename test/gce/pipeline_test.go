// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// pipeline runs the jobs of the guide to pipelines. Each has only its own key, and no home directory.
type pipeline struct {
	*guide
	observer, operator string // private keys
}

// newPipeline writes the guide's files. It replaces only the bucket, the service account and the waiting time.
func newPipeline(t *testing.T) pipeline {
	g, backups := newGuide(t), newBucket(t)
	g.tf.Path = t.TempDir()
	g.prepare()
	g.page = readFile(t, "../../docs/guides/pipeline.md")
	local := strings.NewReplacer("gs://acme-backups/orders", backups.destination, "orders@acme-prod.iam.gserviceaccount.com", account, `"5m"`, `"20s"`)
	g.tf.File(t, "main.tf", local.Replace(g.configuration("The configuration")))
	g.tf.File(t, "bucket_override.tf", fmt.Sprintf(strings.Replace(trustBucket, `module "orders"`, `resource "holdfast_cluster" "this"`, 1), backups.certificate))
	must(t, os.MkdirAll(filepath.Join(g.tf.Path, "tests", "mocks"), 0o700))
	g.tf.File(t, "tests/canary.tftest.hcl", g.configuration("Test"))
	g.tf.File(t, "tests/mocks/holdfast.tfmock.hcl", readFile(t, "../../examples/pipeline/tests/mocks/holdfast.tfmock.hcl"))
	g.tf.File(t, "health.tf", readFile(t, "../../examples/drift-check/health.tf"))
	must(t, os.Chmod(g.tf.File(t, "check.sh", readFile(t, "../../examples/drift-check/check.sh")), 0o700))
	key, err := age.GenerateHybridIdentity()
	must(t, err)
	g.tf.File(t, "backup-key.txt", key.String())
	g.tf.File(t, "backup.pub", key.Recipient().String()+"\n")
	g.run("ssh-keygen -q -t ed25519 -N '' -f observer")
	return pipeline{g, readFile(t, filepath.Join(g.tf.Path, "observer")), readFile(t, filepath.Join(g.homes["ci"], ".ssh", "id_ed25519"))}
}

// job returns the command that runs a script with a key.
func (p pipeline) job(key, script string) *exec.Cmd {
	cmd := p.command("PATH=$(dirname \"$HOLDFAST_BINARY\"):$PATH\n" + script)
	cmd.Env = append(cmd.Env, "HOME="+p.t.TempDir(), "HOLDFAST_SSH_PRIVATE_KEY="+key, "TERRAFORM="+p.tf.Program())
	return cmd
}

// expect runs a script, and checks its exit code and that its output has the texts.
func (p pipeline) expect(key, script string, code int, texts ...string) string {
	p.t.Helper()
	cmd := p.job(key, script)
	out, _ := cmd.CombinedOutput()
	p.check(cmd, string(out), code, texts...)
	return string(out)
}

func (p pipeline) check(cmd *exec.Cmd, out string, code int, texts ...string) {
	p.t.Helper()
	lacks := slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(terraform.Unwrap(out), text) })
	if got := cmd.ProcessState.ExitCode(); got != code || lacks {
		p.t.Fatalf("%s\ngot exit code %d, want %d and %q:\n%s", cmd.Args[len(cmd.Args)-1], got, code, texts, terraform.Tail(out, 80))
	}
}

// applyWhileCanaryCrashes applies the saved plan, and kills the canary's engine during its wait.
func (p pipeline) applyWhileCanaryCrashes() {
	p.t.Helper()
	const waits = "node c: wait until it has stayed healthy"
	before := strings.Count(p.tf.Progress(), waits)
	var out strings.Builder
	cmd := p.job(p.operator, p.block("terraform apply"))
	cmd.Stdout, cmd.Stderr = &out, &out
	must(p.t, cmd.Start())
	exited := make(chan struct{})
	go func() {
		_ = cmd.Wait() // check reports the exit code
		close(exited)
	}()
	wait.Within(p.t, 5*time.Minute, "the apply waits for the canary, or exits", func() bool {
		select {
		case <-exited:
			return true
		default:
			return strings.Count(p.tf.Progress(), waits) > before
		}
	})
	p.output(p.t, "c", "sudo systemctl kill --signal=KILL holdfast-engine")
	<-exited
	p.check(cmd, out.String(), 1, "A server did not stay healthy", "node c", "To revert, restore the previous configuration")
}

func (p pipeline) backendOf(node string) string {
	p.t.Helper()
	return strings.TrimSpace(p.output(p.t, node, "sudo test -e /srv/holdfast/data1/store/raft/default/raft.db && echo boltdb || echo wal"))
}

// TestPipelineGuide follows the guide as printed, through IAP: a canary of another backend fails its wait, and is reverted.
func TestPipelineGuide(t *testing.T) {
	emulatedOnly(t)
	tier.Need(t, tier.Long)
	p := newPipeline(t)
	plan, apply, drift := p.block("HOLDFAST_READ_ONLY"), p.block("terraform apply"), p.block("check.sh")
	const kv = "HOLDFAST_LOCATION=gce:acme-prod/orders holdfast kv "

	p.expect("", p.block("terraform test"), 0, "1 passed")
	p.expect(p.operator, "terraform apply -auto-approve", 0)
	p.expect(p.operator, kv+"put app/greeting before", 0)
	const engine = "systemctl show --property=MainPID holdfast-engine"
	others := p.output(t, "a", engine) + p.output(t, "b", engine)

	p.run(p.block(">canary.auto"))
	p.expect(p.observer, plan, 1, "This change restarts servers", "node c: convert its log")
	p.run(p.block(">restarts.auto"))
	p.expect(p.observer, plan, 0, "node c: convert its log from wal to boltdb")
	p.applyWhileCanaryCrashes()
	if got := p.backendOf("c"); got != "boltdb" {
		t.Errorf("the canary has the backend %s", got)
	}

	t.Log("the wait stays pending, and a repeated apply does not skip it")
	p.expect(p.observer, "./check.sh", 2, "wait until it has stayed healthy")
	p.expect(p.observer, plan, 0)
	p.applyWhileCanaryCrashes()

	p.expect(p.operator, kv+"put app/greeting damaged", 0)
	name := p.run("terraform output -raw backup")

	t.Log("the revert")
	p.run(p.block("rm canary"))
	p.expect(p.observer, plan, 0, "node c: convert its log from boltdb to wal")
	p.expect(p.operator, apply, 0)
	if got := p.backendOf("c"); got != "wal" {
		t.Errorf("after the revert, the canary has the backend %s", got)
	}
	if now := p.output(t, "a", engine) + p.output(t, "b", engine); now != others {
		t.Errorf("the other servers were restarted: %q, then %q", others, now)
	}
	p.expect(p.observer, drift, 0, "No changes")

	t.Log("the backup from before the change")
	restore := strings.Replace(p.block("snapshot fetch"), "NAME", name, 1)
	p.expect(p.operator, p.block("snapshot backup")+restore, 0, "Saved and verified", "Fetched "+name, "Restored snapshot")
	p.expect(p.operator, kv+"get app/greeting", 0, "before")
}
