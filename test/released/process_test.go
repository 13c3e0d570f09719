// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package released

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// startProcess starts a process that is killed if the test binary exits. The returned function sends it SIGTERM and returns
// the result of Wait.
func startProcess(t *testing.T, cmd *exec.Cmd) (terminate func() error) {
	t.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	began := make(chan error)    // result of Start
	ended := make(chan error, 1) // result of Wait, if Start succeeded
	go func() {
		runtime.LockOSThread() // Pdeathsig watches the thread
		err := cmd.Start()
		began <- err
		if err == nil {
			ended <- cmd.Wait()
		}
	}()
	if err := <-began; err != nil {
		t.Fatal(err)
	}
	return func() error {
		_ = cmd.Process.Signal(syscall.SIGTERM) // if it has already exited, Wait reports why
		return <-ended
	}
}

// terminateRecorded terminates the agent or engine whose PID is recorded in a node's directory, and waits for it to exit.
func terminateRecorded(t *testing.T, node, name string) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(node, name+"-process.json"))
	var process struct{ PID int }
	if err := errors.Join(err, json.Unmarshal(b, &process)); err != nil || process.PID <= 1 {
		t.Fatalf("%s: %+v, %v", name, process, err)
	}
	if err := syscall.Kill(process.PID, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	cluster.Eventually(t, "the exit of the "+name, func() error {
		if err := syscall.Kill(process.PID, 0); !errors.Is(err, syscall.ESRCH) {
			return errors.New("still running")
		}
		return nil
	})
}
