// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// program returns the path of an installed program. It skips the test without the build tag long.
func program(t *testing.T, name string) string {
	t.Helper()
	tier.Need(t, tier.Long)
	if name == "holdfast" {
		name = os.Getenv("HOLDFAST_BINARY")
	}
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%v: make test-long SUITE=consul installs it", err)
	}
	return path
}

// command returns a command with update checks disabled. It is killed when the test process exits.
func command(path string, args ...string) *exec.Cmd {
	cmd := exec.Command(path, args...)
	cmd.Env = append(os.Environ(), "CHECKPOINT_DISABLE=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	return cmd
}

// A process is a program that runs in the background.
type process struct{ *harness.Process }

// background starts a command and kills it when the test ends. A failed test prints the end of its output.
func background(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	started, err := harness.StartCommand(cmd, filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	p := &process{started}
	t.Cleanup(func() {
		p.stop(syscall.SIGKILL)
		if text := p.Output(); t.Failed() {
			t.Logf("output of %s:\n%s", filepath.Base(cmd.Path), text[max(0, len(text)-3000):])
		}
	})
	return p
}

// startEngine runs Holdfast in the background with a configuration file.
func startEngine(t *testing.T, file string, flags ...string) *process {
	t.Helper()
	argv := harness.Holdfast{program(t, "holdfast")}.Engine(append([]string{"-config-file", file}, flags...)...)
	return background(t, command(argv[0], argv[1:]...))
}

// stop sends a signal and waits until the process has exited.
func (p *process) stop(signal syscall.Signal) {
	p.Signal(signal)
	<-p.Done()
}

// writeFile writes a file in a new temporary directory, and returns its path.
func writeFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
