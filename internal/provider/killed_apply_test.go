// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// workdir is a Terraform working directory that uses the built provider binary, as users do.
type workdir struct {
	*site
	dir      string
	binary   string
	progress string // the HOLDFAST_PROGRESS file
	env      []string
	applied  bool // the last command was a successful apply
}

func newWorkdir(s *site) *workdir {
	s.t.Helper()
	bin := filepath.Dir(os.Getenv("HOLDFAST_BINARY"))
	if _, err := os.Stat(filepath.Join(bin, "terraform-provider-holdfast")); err != nil {
		s.t.Fatalf("the provider is not in the directory of HOLDFAST_BINARY (%v): make build builds both", err)
	}
	dir, err := os.MkdirTemp(run, "work-") //nolint:usetesting // as newSite
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { _ = os.RemoveAll(dir) }) // otherwise removed with the run's directory
	tf := &workdir{site: s, dir: dir, binary: os.Getenv("TF_ACC_TERRAFORM_PATH")}
	if tf.binary == "" {
		tf.binary = "terraform"
	}
	tf.progress = filepath.Join(tf.dir, "progress")
	rc := filepath.Join(tf.dir, "dev.tfrc")
	tf.file("dev.tfrc", fmt.Sprintf(`provider_installation {
  dev_overrides {
    "registry.terraform.io/holdfastdb/holdfast" = %[1]q
    "registry.opentofu.org/holdfastdb/holdfast" = %[1]q
  }
  direct {}
}`, bin))
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "TF_") {
			tf.env = append(tf.env, v)
		}
	}
	tf.env = append(tf.env, "TF_CLI_CONFIG_FILE="+rc, "TF_IN_AUTOMATION=1", "CHECKPOINT_DISABLE=1", "HOLDFAST_PROGRESS="+tf.progress)
	return tf
}

// file writes a file of the working directory.
func (tf *workdir) file(name, text string) {
	tf.t.Helper()
	if err := os.WriteFile(filepath.Join(tf.dir, name), []byte(text), 0o600); err != nil {
		tf.t.Fatal(err)
	}
}

// configure replaces the configuration.
func (tf *workdir) configure(body string) { tf.configureNodes(threeNodes, body) }

func (tf *workdir) configureNodes(nodes, body string) {
	tf.t.Helper()
	tf.file("main.tf", `
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
`+tf.withNodes(nodes, body))
}

func (tf *workdir) command(args ...string) (*exec.Cmd, *bytes.Buffer) {
	var out bytes.Buffer
	cmd := exec.CommandContext(tf.t.Context(), tf.binary, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = tf.dir, tf.env, &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL} // the provider is in Terraform's process group
	cmd.WaitDelay = 10 * time.Second
	return cmd, &out
}

// start starts a command that cannot outlive this process. The channel receives the result of Wait.
func (tf *workdir) start(cmd *exec.Cmd) <-chan error {
	tf.t.Helper()
	began, ended := make(chan error), make(chan error, 1) // each receives one value
	go func() {
		runtime.LockOSThread()         // Pdeathsig watches the thread
		defer runtime.UnlockOSThread() // otherwise the thread exits, killing other processes started from it
		err := cmd.Start()
		began <- err
		if err == nil {
			ended <- cmd.Wait()
		}
	}()
	if err := <-began; err != nil {
		tf.t.Fatal(err)
	}
	return ended
}

// run runs a Terraform command to completion and returns its exit code and output.
func (tf *workdir) run(args ...string) (code int, out string) {
	tf.t.Helper()
	audited := tf.audit(args)
	cmd, buf := tf.command(slices.Insert(args, 1, "-no-color", "-input=false")...)
	err := <-tf.start(cmd)
	audited(buf.String(), err == nil)
	tf.applied = args[0] == "apply" && err == nil
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), buf.String()
	}
	if err != nil {
		tf.t.Fatal(err)
	}
	return 0, buf.String()
}

// must runs a Terraform command and requires the given exit code. If that is an empty plan after an apply, a refresh must
// find no drift either.
func (tf *workdir) must(code int, args ...string) string {
	tf.t.Helper()
	if tf.applied && code == 0 && slices.Equal(args, []string{"plan", "-detailed-exitcode"}) {
		tf.requireNoDrift()
	}
	got, out := tf.run(args...)
	if got != code {
		tf.t.Fatalf("terraform %s: exit code %d, want %d:\n%s", strings.Join(args, " "), got, code, out)
	}
	return out
}

// requireNoDrift requires that a refresh changes nothing. Terraform 1.11 lists the sensitive attributes of a state in random
// order, and exits with 2 if that order changes, so only its report counts. Terraform 1.15 can also exit with 2 for an
// identical state if that has a data source.
func (tf *workdir) requireNoDrift() {
	tf.t.Helper()
	code, out := tf.run("plan", "-detailed-exitcode", "-refresh-only")
	if strings.Contains(out, "OpenTofu generated planned resource changes") && strings.Contains(out, ": Opening...") {
		tf.t.Log("drift is not checked: OpenTofu 1.11 fails a refresh-only plan that opens an ephemeral resource")
		return
	}
	state, err := os.ReadFile(filepath.Join(tf.dir, "terraform.tfstate"))
	if err != nil {
		tf.t.Fatal(err)
	}
	unreliable := bytes.Contains(state, []byte(`"terraform_version": "1.11.`)) || bytes.Contains(state, []byte(`"mode": "data"`))
	if !strings.Contains(out, "No changes.") || (code != 0 && !unreliable) {
		tf.t.Fatalf("a refresh after the apply finds drift: exit code %d:\n%s", code, out)
	}
}

// killAt starts a command and kills it as soon as the progress file contains words. If group is set, it also kills the
// provider, which otherwise may run until the test ends.
func (tf *workdir) killAt(words string, group bool, args ...string) {
	tf.t.Helper()
	tf.signalAt(words, syscall.SIGKILL, group, args...)
}

// signalAt is like killAt, but sends the given signal. It returns the command's output.
func (tf *workdir) signalAt(words string, signal syscall.Signal, group bool, args ...string) string {
	tf.t.Helper()
	if err := os.Remove(tf.progress); err != nil && !errors.Is(err, os.ErrNotExist) {
		tf.t.Fatal(err)
	}
	cmd, out := tf.command(append(args, "-no-color", "-input=false")...)
	audited := tf.audit(args)
	defer func() { audited(out.String(), false) }()
	ended := tf.start(cmd)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case err := <-ended:
			if err != nil {
				tf.t.Fatalf("the command failed before it reported %q: %v\n%s", words, err, out)
			}
			tf.t.Logf("%s succeeded without reporting %q", strings.Join(args, " "), words)
			return out.String()
		case <-tick.C:
		}
		b, err := os.ReadFile(tf.progress)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			tf.t.Fatal(err)
		}
		if strings.Contains(string(b), words) {
			break
		}
	}
	pid := cmd.Process.Pid
	if group {
		pid = -pid
	}
	if err := syscall.Kill(pid, signal); err != nil {
		tf.t.Fatal(err)
	}
	err := <-ended
	tf.killOrphansAtCleanup(cmd.Process.Pid)
	if err == nil {
		tf.t.Logf("%s succeeded before the signal arrived", strings.Join(args, " "))
		return out.String()
	}
	tf.t.Logf("%s: %v at %q", strings.Join(args, " "), signal, words)
	return out.String()
}

// killOrphansAtCleanup kills the current members of a process group when the test ends. A provider whose Terraform was
// killed exits only when it next writes to its broken pipe, which an idle provider never does.
func (tf *workdir) killOrphansAtCleanup(group int) {
	tf.t.Helper()
	entries, err := os.ReadDir("/proc")
	if err != nil {
		tf.t.Fatal(err)
	}
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if got, err := syscall.Getpgid(pid); err != nil || got != group {
			continue
		}
		orphan, err := os.FindProcess(pid) // holds a pidfd, so it cannot signal a later process with the same ID
		if err != nil {
			tf.t.Fatal(err)
		}
		tf.t.Cleanup(func() {
			if err := orphan.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
				tf.t.Errorf("kill the provider with process ID %d: %v", pid, err)
			}
		})
	}
}

// TestAccKilledApply kills Terraform at various points while it creates, updates and destroys a cluster. Each following
// command resumes the work on the same cluster, and nothing is left at the end.
func TestAccKilledApply(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	tf := newWorkdir(s)
	tf.configure("")
	var points []string
	for _, p := range []struct {
		words string
		disks bool // requires loop devices
	}{
		{"prepare machines", false},
		{"recorded cluster", false},
		{"formatting disk", true},
		{"attached disk", true},
		{"mounted", true},
		{"started the agent", false},
		{"spec: initial", false},
		{"wait for a leader", false},
		{"ready: ", false},
	} {
		if !p.disks || !s.plain {
			points = append(points, p.words)
		}
	}
	var id string
	for i, words := range points {
		tf.killAt(words, i%2 == 0, "apply", "-auto-approve")
		_, now, ok, err := s.Adopt(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if ok && id == "" {
			id = now
		}
		if now != id {
			t.Fatalf("the cluster was %s, and is %s", id, now)
		}
	}
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")
	state, err := os.ReadFile(filepath.Join(tf.dir, "terraform.tfstate"))
	if err != nil || !strings.Contains(string(state), id) {
		t.Errorf("the state does not hold the cluster %s: %v\n%s", id, err, state)
	}
	s.serves(time.Second)
	s.write(16)

	// The plan shows drift in a readable form.
	s.putSpec("b", func(spec *agentapi.Spec) { spec.RaftLogStore.Verification.Interval = "5m" })
	out := tf.must(2, "plan", "-detailed-exitcode")
	for _, want := range []string{`~ "b" = {`, `~ interval = "5m" -> "60s"`} {
		if !strings.Contains(out, want) {
			t.Errorf("the plan lacks %s:\n%s", want, out)
		}
	}
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")

	// Kill Terraform in the middle of a rolling restart.
	tf.configure("raft_logstore = { disable_log_cache = true }")
	tf.killAt("restart engine", true, "apply", "-auto-approve")
	s.serves(time.Minute) // the agent completes the restart, which must not count against the next plan
	tf.must(0, "apply", "-auto-approve")
	tf.must(0, "plan", "-detailed-exitcode")
	for name, n := range s.nodes() {
		if !n.Status.Spec.RaftLogStore.DisableLogCache || len(n.Status.Engine.RestartRequired) > 0 {
			t.Errorf("node %s: %v, restart required for %v", name, n.Status.Spec.RaftLogStore, n.Status.Engine.RestartRequired)
		}
		s.read(name, 16)
	}

	points = []string{"stopping the engine", ": unmounted", ": removed"}
	if s.plain {
		points = slices.Delete(points, 1, 2)
	}
	for _, words := range points {
		tf.killAt(words, true, "destroy", "-auto-approve")
	}
	tf.must(0, "destroy", "-auto-approve")
	if left := leftovers(s.dir); len(left) > 0 {
		t.Errorf("left behind:\n%s", strings.Join(left, "\n"))
	}
}
