// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestAccQuarantinedStore follows the remedy that a plan names for the second of a node's two stores.
func TestAccQuarantinedStore(t *testing.T) {
	variation(t)
	t.Parallel()
	const stores = `stores = [{ disk = { size_gb = 1 } }, { disk = { size_gb = 1 } }]`
	s := newSite(t, os.Geteuid() != 0)
	tf := newWorkdir(s)
	tf.configure(stores)
	tf.must(0, "apply", "-auto-approve")

	store, agent := s.status("b").Stores[1], s.Node("b").Agent()
	if _, err := agent.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(store.Path, "raft", "p2", "diverged.json"), []byte(`{"version": 1}`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := agent.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	remedy := fmt.Sprintf("replace_store = %q", store.ID)
	s.eventually(20*time.Second, func() error {
		if out := strings.Join(strings.Fields(tf.must(0, "plan")), " "); !strings.Contains(out, remedy) {
			return fmt.Errorf("the plan does not name the remedy:\n%s", out)
		}
		return nil
	})

	tf.configureNodes("nodes = { a = {}, b = { "+remedy+" }, c = {} }", stores)
	tf.must(0, "apply", "-auto-approve")
	if out := tf.must(0, "plan", "-detailed-exitcode"); strings.Contains(out, "different data") {
		t.Errorf("the plan still warns:\n%s", out)
	}
	if kept, err := filepath.Glob(store.Path + ".replaced-*/raft/p2/diverged.json"); len(kept) != 1 {
		t.Errorf("the old store was not kept: %v, %v", kept, err)
	}
	tf.must(0, "destroy", "-auto-approve")
}
