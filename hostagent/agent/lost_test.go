// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agent"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// If a store's directory disappears and the spec names no disk for it, the spec is rejected until an operator confirms
// the loss. The new store records that a log existed, so the engine does not bootstrap from it. The test fails without
// Bootstrapped.
func TestReplaceStore(t *testing.T) {
	n := newNode(t)
	n.start()
	n.put(n.spec)
	first := n.running()
	path := n.spec.Stores[0].Path
	was, err := store.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	opts := agent.Options{Dir: n.dir, Logger: hclog.NewNullLogger()}
	replace := func(says string) {
		t.Helper()
		_, err := agent.ReplaceStore(opts, path)
		if e, ok := errors.AsType[*problem.Cause](err); !ok || !strings.Contains(e.Why, says) || e.Next == "" {
			t.Errorf("want %q, got %v", says, err)
		}
	}
	replace("no other voter")

	// The other servers do not need to run.
	n.spec = n.changed(func(s *agentapi.Spec) {
		s.Servers = append(s.Servers, agentapi.Server{Name: "b", Address: "127.0.0.1:1", Voter: true}, agentapi.Server{Name: "c", Address: "127.0.0.1:2", Voter: true})
	})
	n.put(n.spec)
	replace("already exists")
	if err := os.Rename(path, filepath.Join(n.dir, "away")); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(first.Engine.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	_, err = n.client.PutSpec(t.Context(), n.spec, nil)
	if e, ok := errors.AsType[*problem.Cause](err); !ok || !strings.Contains(e.Next, "holdfast agent replace-store "+path) {
		t.Fatalf("%+v", err)
	}
	id, err := agent.ReplaceStore(opts, path)
	if err != nil {
		t.Fatal(err)
	}
	n.until("the engine runs with the new store", func(st agentapi.Status) bool {
		return st.Engine.State == agentapi.EngineRunning && st.Engine.PID != first.Engine.PID
	})
	got, err := store.Read(path)
	if err != nil || got.StoreID != id || got.Replaces != was.StoreID || !slices.Contains(got.Bootstrapped, "default") {
		t.Errorf("%+v %v", got, err)
	}
	n.put(n.spec)
	if r := n.records()["stores.json"]; !strings.Contains(r, id) || strings.Contains(r, was.StoreID) {
		t.Errorf("stores.json contains %s", r)
	}
}
