// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
)

// TestAccDamagedStoreRepairsItself damages the log of one server, which rejoins without an apply and leaves no drift.
func TestAccDamagedStoreRepairsItself(t *testing.T) {
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	tf := newWorkdir(s)
	tf.configure("")
	tf.must(0, "apply", "-auto-approve")
	s.write(50)
	s.damage("b")
	s.eventually(2*time.Minute, func() error {
		if kept, _ := filepath.Glob(filepath.Join(s.dir, "nodes", "b", "data1", "store", "corrupt", "*", "*.wal")); len(kept) == 0 {
			return errors.New("the corrupt segment was not kept")
		}
		return errors.Join(s.hasVoters(3)(nil), s.readsEverywhere("acked/49", "value 49")(nil))
	})
	tf.must(0, "plan", "-detailed-exitcode")
	tf.must(0, "destroy", "-auto-approve")
}

// TestAccDamagedStore disables automatic repairs and damages the log of one server, whose engine no longer starts. A plan
// names its store, and an apply with that ID replaces it once. The ID of a usable store is refused.
func TestAccDamagedStore(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0) // as root, the built provider uses loop devices
	tf := newWorkdir(s)
	const manual = `settings = { "storage.auto_repair" = "false" }`
	tf.configure(manual)
	tf.must(0, "apply", "-auto-approve")
	s.write(50)
	id := s.status("b").Stores[0].ID
	word := fmt.Sprintf("replace_store = %q", id)
	s.damage("b")

	var out string
	s.eventually(20*time.Second, func() error { // the log is readable between two starts of the engine
		if out = strings.Join(strings.Fields(tf.must(0, "plan")), " "); !strings.Contains(out, "nodes.b."+word) {
			return fmt.Errorf("the plan does not name the store:\n%s", out)
		}
		return nil
	})
	nodes := "nodes = { a = {}, b = { " + word + " }, c = {} }"
	tf.configureNodes(nodes, manual)
	steps := tf.planned()
	if !slices.Contains(steps, plan.Replaces("b").String()) {
		t.Errorf("the steps are %v", steps)
	}
	tf.must(0, "apply", "-auto-approve")
	if err := errors.Join(s.hasVoters(3)(nil), s.readsEverywhere("acked/49", "value 49")(nil)); err != nil {
		t.Error(err)
	}
	if now := s.status("b").Stores[0].ID; now == id || now == "" {
		t.Errorf("the store %s is %s now", id, now)
	}
	tf.must(0, "plan", "-detailed-exitcode")

	tf.configureNodes(fmt.Sprintf("nodes = { a = {}, b = {}, c = { replace_store = %q } }", s.status("c").Stores[0].ID), manual)
	if out := tf.must(1, "plan"); !strings.Contains(out, "the engine of c is running") {
		t.Errorf("want an error that the engine of c is running:\n%s", out)
	}
	tf.configure(manual)
	tf.must(0, "destroy", "-auto-approve")
}

// damage overwrites an acknowledged entry in the log of a node while its engine is stopped, and starts the engine again.
func (s *site) damage(node string) {
	s.t.Helper()
	// A later entry must follow in a separate append: damage to the last append is treated as a torn write.
	const victim = "damage/victim"
	s.replicate(node, victim)
	s.replicate(node, "damage/later")

	agent := s.Node(node).Agent()
	if _, err := agent.Stop(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
	segments, err := filepath.Glob(filepath.Join(s.dir, "nodes", node, "data1", "store", "raft", "default", "wal", "*.wal"))
	if err != nil || len(segments) == 0 {
		s.t.Fatalf("no log was found: %v", err)
	}
	tail := segments[len(segments)-1]
	content, err := os.ReadFile(tail)
	if err != nil {
		s.t.Fatal(err)
	}
	at := bytes.Index(content, []byte(victim))
	if at < 0 {
		s.t.Fatalf("%s does not contain the key %s", tail, victim)
	}
	copy(content[at:], strings.ToUpper(victim))
	if err := os.WriteFile(tail, content, 0o600); err != nil {
		s.t.Fatal(err)
	}
	if _, err := agent.Start(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// replicate writes a key and waits until the node has applied it.
func (s *site) replicate(node, key string) {
	s.t.Helper()
	c, err := api.New(api.Config{Addresses: []string{s.status(node).Engine.HTTPAddress}})
	if err != nil {
		s.t.Fatal(err)
	}
	defer c.Close()
	if err := c.Put(s.t.Context(), key, []byte("v"), api.Write{}); err != nil {
		s.t.Fatal(err)
	}
	s.eventually(20*time.Second, func() error {
		_, err := c.GetValue(s.t.Context(), key, api.Read{Consistency: api.Stale})
		return err
	})
}
