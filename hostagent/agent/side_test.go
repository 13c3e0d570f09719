// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent_test

import (
	"encoding/json"
	"errors"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// sides returns the failover setting in engine.json and the side directories in stores.json.
func (n *node) sides() (walFailover string, recorded []string) {
	n.t.Helper()
	var engine struct {
		WALFailover string `json:"wal_failover"`
	}
	var stores struct{ Sides []string }
	files := n.records()
	for name, v := range map[string]any{"engine.json": &engine, "stores.json": &stores} {
		if err := json.Unmarshal([]byte(files[name]), v); err != nil {
			n.t.Fatalf("%s: %v", name, err)
		}
	}
	return engine.WALFailover, stores.Sides
}

// A side directory that is removed from the spec is passed to the next engine as prev_path, even by a new agent. It is
// forgotten once that engine has started, which implies that it was drained.
//
// The test fails if mayArm returns only the spec's own side directories: the second configuration then has no
// prev_path, and an engine whose log is armed there does not start.
func TestPreviousSide(t *testing.T) {
	n := newNode(t)
	n.start()
	side := filepath.Join(n.dir, "side")
	check := func(when, walFailover string, recorded ...string) {
		t.Helper()
		got, sides := n.sides()
		if got != walFailover || !cmp.Equal(recorded, sides) {
			t.Errorf("%s: engine.json has %q, stores.json has %q; want %q and %q", when, got, sides, walFailover, recorded)
		}
	}
	n.spec.WALFailover.Mode = options.SideDisk
	n.put(n.spec)
	first := n.running()
	check("with a side", "path="+side, side)

	n.put(n.changed(func(s *agentapi.Spec) { s.WALFailover.Mode = options.Disabled }))
	check("taken away", "disabled,prev_path="+side, side)
	n.stop()
	n.start()
	n.until("the next agent has converged", func(st agentapi.Status) bool {
		return st.Engine.State == agentapi.EngineRunning && st.Engine.PID == first.Engine.PID
	})
	check("a new agent", "disabled,prev_path="+side, side)

	st, err := n.client.Restart(t.Context())
	if err != nil || st.Engine.State != agentapi.EngineRunning || st.Engine.PID == first.Engine.PID {
		t.Fatalf("%+v %v", st.Engine, err)
	}
	check("restarted", "disabled")
	if st := n.running(); len(st.Engine.RestartRequired) > 0 {
		t.Errorf("it waits for %+v", st.Engine.RestartRequired)
	}

	// Move the side directory. The previous one is forgotten after the next restart.
	n.put(n.spec)
	if _, err := n.client.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	n.put(n.changed(func(s *agentapi.Spec) { s.SideDisk.Path = side + "2" }))
	check("another side", "path="+side+"2,prev_path="+side, side, side+"2")
	if _, err := n.client.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	check("moved", "path="+side+"2", side+"2")
}

// Two stores fail over to each other. The status shows each with its own partition and backend, and disabling failover
// needs no prev_path.
func TestAmongStores(t *testing.T) {
	n := newNode(t)
	n.start()
	n.spec.Stores = append(n.spec.Stores, agentapi.StoreSpec{Path: filepath.Join(n.dir, "data2"), Attrs: []string{"slow"}})
	n.spec.WALFailover.Mode = options.AmongStores
	n.put(n.spec)
	st := n.until("the engine runs, and its logs are seen", func(st agentapi.Status) bool {
		return st.Engine.State == agentapi.EngineRunning && st.Stores[0].Backend != "" && st.Stores[1].Backend != ""
	})
	for i, want := range []string{"default", "p2"} {
		s := st.Engine.Stores.Stores[i]
		if len(s.Partitions) != 1 || s.Partitions[0].Name != want || s.Failover.Mode != options.AmongStores {
			t.Errorf("store %d: %+v", i, s)
		}
		if own := st.Stores[i]; own.ID == "" || own.ID != s.ID || own.Backend != s.EffectiveBackend {
			t.Errorf("store %d, as the agent sees it: %+v", i, own)
		}
	}
	c, err := api.New(api.Config{Addresses: []string{st.Engine.HTTPAddress}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	if err := c.Put(t.Context(), "k", []byte("in p2"), api.Write{Partition: "p2"}); err != nil {
		t.Fatal(err)
	}

	n.put(n.changed(func(s *agentapi.Spec) { s.WALFailover.Mode = options.Disabled }))
	if got, recorded := n.sides(); got != "disabled" || len(recorded) > 0 {
		t.Errorf("engine.json has %q, stores.json has %q", got, recorded)
	}
	if _, err := n.client.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	got, err := c.GetValue(t.Context(), "k", api.Read{Partition: "p2", Consistency: api.Consistent})
	if err != nil || string(got) != "in p2" {
		t.Errorf("%q %v", got, err)
	}
	if _, err := c.GetValue(t.Context(), "k", api.Read{}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the partitions share their keys: %v", err)
	}
}
