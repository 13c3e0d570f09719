// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// upgrade restarts the node's agent with a different binary.
func (n *node) upgrade(program []byte) {
	n.t.Helper()
	n.stop()
	n.binary = filepath.Join(n.t.TempDir(), "holdfast")
	if err := os.WriteFile(n.binary, program, 0o700); err != nil {
		n.t.Fatal(err)
	}
	n.start()
	n.until("the agent is idle", func(st agentapi.Status) bool { return st.Converging == nil })
}

func due(st agentapi.Status) bool {
	for _, c := range st.Engine.RestartRequired {
		if c.Attribute == "binary" {
			return true
		}
	}
	return false
}

// The engine gets a new binary through a requested restart, never through a crash. It is rolled back if the new binary
// does not come up.
func TestUpgrade(t *testing.T) {
	n := newNode(t)
	n.start()
	n.put(n.spec)
	first := n.running().Engine
	if due(n.status()) {
		t.Fatalf("%+v", first.RestartRequired)
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program, err := os.ReadFile(self)
	if err != nil {
		t.Fatal(err)
	}
	n.upgrade(append(program, 0)) // different bytes, same behavior
	engine := func() string {     // identifies the engine's binary by its size
		fi, err := os.Stat(filepath.Join(n.dir, "holdfast-engine"))
		if err != nil {
			t.Fatal(err)
		}
		return map[int64]string{int64(len(program)): "old", int64(len(program)) + 1: "new"}[fi.Size()]
	}
	st := n.running()
	if !due(st) || st.Engine.PID != first.PID || engine() != "old" {
		t.Fatalf("a new agent: %+v, %s", st.Engine, engine())
	}
	if err := syscall.Kill(first.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	st = n.until("another engine", func(st agentapi.Status) bool {
		return st.Engine.State == agentapi.EngineRunning && st.Engine.PID != first.PID
	})
	if !due(st) || engine() != "old" {
		t.Fatalf("after a crash: %+v, %s", st.Engine, engine())
	}
	if _, err := n.client.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	if st = n.running(); due(st) || engine() != "new" {
		t.Fatalf("after a restart: %+v, %s", st.Engine, engine())
	}
	n.until("the end of the trial", func(agentapi.Status) bool {
		_, err := os.Stat(filepath.Join(n.dir, "holdfast-engine.previous"))
		return os.IsNotExist(err)
	})

	n.upgrade([]byte("#!/bin/sh\necho this is not it >&2\nexit 1\n"))
	_, err = n.client.Restart(t.Context())
	if err == nil || !strings.Contains(err.Error(), "this is not it") || !strings.Contains(err.Error(), "previous binary is running again") {
		t.Errorf("a binary that does not come up: %v", err)
	}
	st = n.running()
	if !due(st) || engine() != "new" {
		t.Errorf("after that: %+v, %s", st.Engine, engine())
	}
	said := false
	for _, p := range st.Problems {
		said = said || p.Beside && strings.Contains(p.Why, "this is not it")
	}
	if !said {
		t.Errorf("the rollback is not reported: %+v", st.Problems)
	}
}

// A binary that is too old neither starts under a new agent, nor returns after its successor has failed.
func TestOldBinaryIsAbandoned(t *testing.T) {
	for name, underRunningAgent := range map[string]bool{"found by a new agent": false, "found by a start": true} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.start()
			n.put(n.spec)
			n.running()
			if _, err := n.client.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
			const failing = "#!/bin/sh\necho this is not it >&2\nexit 1\n"
			path := filepath.Join(n.dir, "holdfast-engine")
			installOld := func() {
				old := fmt.Appendf(nil, "#!/bin/sh\n# holdfast-supports: level=%d revision=%d;\n", 16, 6)
				if err := errors.Join(os.Remove(path), os.WriteFile(path, old, 0o700)); err != nil {
					t.Fatal(err)
				}
			}
			if underRunningAgent {
				n.upgrade([]byte(failing))
				installOld()
				if _, err := n.client.Start(t.Context()); err != nil {
					t.Fatal(err)
				}
			} else {
				installOld()
				n.upgrade([]byte(failing))
			}
			n.until("the end of the trial", func(agentapi.Status) bool {
				_, err := os.Stat(path + ".previous")
				return os.IsNotExist(err)
			})
			if got, err := os.ReadFile(path); string(got) != failing {
				t.Errorf("the engine's binary is %q, %v", got, err)
			}
		})
	}
}
