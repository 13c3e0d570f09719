// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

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

// A child is a process that a test has started.
type child struct {
	*os.Process
	exited chan struct{} // closed when the process has exited
	err    error         // the result of Wait; read it only after exited is closed
}

// startChild starts a process that is killed if the test binary exits.
func startChild(t *testing.T, cmd *exec.Cmd) *child {
	t.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	c := &child{exited: make(chan struct{})}
	began := make(chan error) // result of Start
	go func() {
		runtime.LockOSThread() // Pdeathsig watches the thread
		defer close(c.exited)
		err := cmd.Start()
		began <- err
		if err == nil {
			c.err = cmd.Wait()
		}
	}()
	if err := <-began; err != nil {
		t.Fatal(err)
	}
	c.Process = cmd.Process
	return c
}

// end sends a signal, waits for the exit, and returns the result of Wait.
func (c *child) end(signal syscall.Signal) error {
	_ = c.Signal(signal) // if it has already exited, Wait reports why
	<-c.exited
	return c.err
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
