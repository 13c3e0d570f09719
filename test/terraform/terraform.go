// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package terraform runs a real terraform binary with the locally built provider, in a copy of one of the examples. It
// is used by end-to-end tests of clusters.
package terraform

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/planned"
)

// Dir is a Terraform working directory that contains an example's configuration and uses the locally built provider.
type Dir struct {
	Path string
	Env  []string
	// Record, if set, is called before each apply that Run executes. The function that it returns is called after the
	// apply and reports the events on each node, which must match the plan.
	Record func() func() map[string]planned.Events
	// Timeout limits one command. Zero means commandTimeout.
	Timeout  time.Duration
	program  string
	progress string // the file named by HOLDFAST_PROGRESS
}

// Built returns the path of the locally built holdfast binary, and skips the test if it is missing. The provider is in
// the same directory.
func Built(t testing.TB) string {
	t.Helper()
	path, err := filepath.Abs(cmp.Or(os.Getenv("HOLDFAST_BINARY"), filepath.Join("..", "..", "bin", "holdfast")))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Skip("requires the holdfast binary; run make build: ", err)
	}
	return path
}

// New copies the configuration of an example to a directory of the test.
func New(t testing.TB, example string) *Dir {
	t.Helper()
	tf := &Dir{Path: t.TempDir()}
	var err error
	if tf.program, err = exec.LookPath(cmp.Or(os.Getenv("TF_ACC_TERRAFORM_PATH"), "terraform")); err != nil {
		t.Skip("requires terraform on PATH: ", err)
	}
	holdfast := Built(t)
	if _, err := os.Stat(filepath.Join(filepath.Dir(holdfast), "terraform-provider-holdfast")); err != nil {
		t.Skip("requires the provider binary; run make build: ", err)
	}
	if err := os.CopyFS(tf.Path, os.DirFS(filepath.Join("..", "..", "examples", example))); err != nil {
		t.Fatal(err)
	}
	tf.progress = filepath.Join(tf.Path, "progress")
	rc := tf.File(t, "dev.tfrc", fmt.Sprintf(`provider_installation {
  dev_overrides {
    "registry.terraform.io/holdfastdb/holdfast" = %[1]q
    "registry.opentofu.org/holdfastdb/holdfast" = %[1]q
  }
  direct {}
}`, filepath.Dir(holdfast)))
	for _, v := range os.Environ() {
		if !strings.HasPrefix(v, "TF_") && !strings.HasPrefix(v, "HOLDFAST_") && !strings.HasPrefix(v, "SSH_AUTH_SOCK=") {
			tf.Env = append(tf.Env, v)
		}
	}
	tf.Env = append(tf.Env, "TF_CLI_CONFIG_FILE="+rc, "TF_IN_AUTOMATION=1", "CHECKPOINT_DISABLE=1",
		"HOLDFAST_BINARY="+holdfast, "HOLDFAST_PROGRESS="+tf.progress)
	return tf
}

// Program returns the path of the terraform binary.
func (tf *Dir) Program() string { return tf.program }

// File writes a file with mode 0600 in the working directory.
func (tf *Dir) File(t testing.TB, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(tf.Path, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// JSON writes value to a JSON file in the working directory.
func (tf *Dir) JSON(t testing.TB, name string, value any) {
	t.Helper()
	b, err := json.MarshalIndent(value, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	tf.File(t, name, string(b))
}

// commandTimeout is the default timeout of one command.
const commandTimeout = 8 * time.Minute

// Command is a running terraform command.
type Command struct {
	args  []string
	limit time.Duration
	cmd   *exec.Cmd
	out   bytes.Buffer  // read only after Ended is closed
	err   error         // likewise
	Ended chan struct{} // closed when the command has exited
}

// Start starts a command. The command is killed when this process exits, and its provider then exits too.
func (tf *Dir) Start(t testing.TB, args ...string) *Command {
	t.Helper()
	if err := os.Remove(tf.progress); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatal(err)
	}
	b := &Command{args: args, limit: cmp.Or(tf.Timeout, commandTimeout), Ended: make(chan struct{})}
	b.cmd = exec.CommandContext(t.Context(), tf.program, withoutColor(args)...)
	b.cmd.Dir, b.cmd.Env, b.cmd.Stdout, b.cmd.Stderr = tf.Path, tf.Env, &b.out, &b.out
	b.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	b.cmd.WaitDelay = 10 * time.Second
	began := make(chan error) // from the goroutine, once
	go func() {
		runtime.LockOSThread()         // Pdeathsig watches the thread
		defer runtime.UnlockOSThread() // otherwise the thread would exit and kill other processes started on it
		defer close(b.Ended)
		err := b.cmd.Start()
		began <- err
		if err == nil {
			b.err = b.cmd.Wait()
		}
	}()
	if err := <-began; err != nil {
		t.Fatal(err)
	}
	return b
}

// withoutColor adds -no-color next to the other flags, because a saved plan must be the last argument.
func withoutColor(args []string) []string {
	for i, arg := range slices.Backward(args) {
		if strings.HasPrefix(arg, "-") {
			return slices.Insert(slices.Clone(args), i, "-no-color")
		}
	}
	return append(args, "-no-color")
}

// Wait waits for the command and returns its exit code and output.
func (b *Command) Wait(t testing.TB) (code int, out string) {
	t.Helper()
	timer := time.NewTimer(b.limit)
	defer timer.Stop()
	select {
	case <-b.Ended:
	case <-timer.C:
		_ = syscall.Kill(-b.cmd.Process.Pid, syscall.SIGKILL) // not yet reaped, so the PID is still valid
		<-b.Ended
		t.Fatalf("terraform %s: timed out after %s:\n%s", b.args[0], b.limit, b.out.String())
	}
	if exit, ok := errors.AsType[*exec.ExitError](b.err); ok {
		return exit.ExitCode(), b.out.String()
	}
	if b.err != nil {
		t.Fatal(b.err)
	}
	return 0, b.out.String()
}

// Kill immediately kills the command and its provider.
func (b *Command) Kill() {
	select {
	case <-b.Ended:
	default:
		_ = syscall.Kill(-b.cmd.Process.Pid, syscall.SIGKILL) // not yet reaped, or it has only just exited
	}
}

// Interrupt is Ctrl-C.
func (b *Command) Interrupt() { _ = b.cmd.Process.Signal(os.Interrupt) } // it may have exited

// Run runs a command and returns its exit code and output.
func (tf *Dir) Run(t testing.TB, args ...string) (code int, out string) {
	t.Helper()
	began := time.Now()
	var happened func() map[string]planned.Events
	if args[0] == "apply" && tf.Record != nil {
		happened = tf.Record()
	}
	code, out = tf.Start(t, args...).Wait(t)
	if happened != nil {
		steps, err := planned.Steps(filepath.Join(tf.Path, "terraform.tfstate"), out, code == 0)
		if err == nil {
			err = planned.Check(steps, happened(), code == 0 && strings.Contains(out, "Modifications complete"))
		}
		if err != nil {
			t.Error(err)
		}
	}
	t.Logf("terraform %s: exit code %d after %s", strings.Join(args, " "), code, time.Since(began).Round(100*time.Millisecond))
	return code, out
}

// Must runs a command and fails the test unless it exits with code.
func (tf *Dir) Must(t testing.TB, code int, args ...string) string {
	t.Helper()
	got, out := tf.Run(t, args...)
	if got != code {
		t.Fatalf("terraform %s: exit code %d, want %d:\n%s\nprogress:\n%s", strings.Join(args, " "), got, code, Tail(out, 60), Tail(tf.Progress(), 60))
	}
	return out
}

// Progress returns the progress log of the most recent command.
func (tf *Dir) Progress() string {
	b, err := os.ReadFile(tf.progress)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// Apply runs terraform apply, which must succeed.
func (tf *Dir) Apply(t testing.TB) {
	t.Helper()
	tf.Must(t, 0, "apply", "-auto-approve", "-input=false")
}

// RequireEmptyPlan fails the test unless the plan is empty.
func (tf *Dir) RequireEmptyPlan(t testing.TB) {
	t.Helper()
	tf.Must(t, 0, "plan", "-detailed-exitcode", "-input=false")
}

// AwaitEmptyPlan is like RequireEmptyPlan, but tries up to three times, because an engine on a busy machine may not be ready
// soon after a reboot.
func (tf *Dir) AwaitEmptyPlan(t testing.TB) {
	t.Helper()
	const plans = 3
	for range plans - 1 {
		code, out := tf.Run(t, "plan", "-detailed-exitcode", "-input=false")
		if code == 0 {
			return
		}
		t.Log(Tail(out, 40))
	}
	tf.RequireEmptyPlan(t)
}

// RequireApplyError runs an apply that must fail with an error that contains all of words.
func (tf *Dir) RequireApplyError(t testing.TB, words ...string) {
	t.Helper()
	code, out := tf.Run(t, "apply", "-auto-approve", "-input=false")
	if code != 1 {
		t.Errorf("exit code %d, want an error:\n%s", code, Tail(out, 40))
	}
	plain := Unwrap(out)
	for _, w := range words {
		if !strings.Contains(plain, w) {
			t.Errorf("the output does not contain %q", w)
		}
	}
	t.Log(Tail(out, 25))
}

// Unwrap removes the box characters and line breaks that terraform adds to an error.
func Unwrap(out string) string {
	return strings.Join(strings.Fields(strings.NewReplacer("│", " ", "╷", " ", "╵", " ").Replace(out)), " ")
}

// Tail returns the last lines of text.
func Tail(text string, lines int) string {
	all := strings.Split(strings.TrimRight(text, "\r\n "), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
