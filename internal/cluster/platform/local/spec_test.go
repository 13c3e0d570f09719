// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// No agent runs. One node has no spec yet, and the other has moved to the pool.
func TestOnlyItsPoolChangesNode(t *testing.T) {
	f := newFixture(t, false, "a")
	f.cluster.Nodes = append(f.cluster.Nodes, platform.Node{Name: "moved", Client: true})
	rec, err := f.prepare(nil, f.cluster)
	if err != nil {
		t.Fatal(err)
	}
	pool := f.cluster
	pool.Pool = "web"
	pool.Nodes = []platform.Node{{Name: "moved", Client: true}, {Name: "new", Client: true}}
	rec, err = f.prepare(rec, pool)
	if err != nil {
		t.Fatal(err)
	}
	dir := f.nodeDir("moved")
	spec := []byte(`{"spec": {"cluster": {"id": "` + rec.ID + `"}, "node_meta": {"holdfast-pool": "web@` + rec.ID + `"}}}`)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "spec.json"), spec, 0o600), f.save(rec)); err != nil {
		t.Fatal(err)
	}
	for _, n := range pool.Nodes {
		if m, err := f.machine(rec, n.Name); m.Pool != "web" {
			t.Errorf("%s is in the pool %q: %v", n.Name, m.Pool, err)
		}
		for _, caller := range []string{"", "db"} {
			other := f.cluster
			other.Pool = caller
			other.Nodes = []platform.Node{n}
			if _, err := f.prepare(rec, other); !errors.Is(err, platform.ErrOtherPool) {
				t.Errorf("%q takes %s: %v", caller, n.Name, err)
			}
			if err := f.Remove(t.Context(), rec.ID, caller, n.Name, nil); !errors.Is(err, platform.ErrOtherPool) {
				t.Errorf("%q removes %s: %v", caller, n.Name, err)
			}
		}
		if err := f.Remove(t.Context(), rec.ID, "web", n.Name, nil); err != nil {
			t.Error(err)
		}
	}
}

// The provider of 2a9bb818 wrote this record, before there were pools.
func TestReleasedClientNodeBelongsToItsCluster(t *testing.T) {
	stored, err := os.ReadFile("testdata/2a9bb818.json")
	if err != nil {
		t.Fatal(err)
	}
	rec, err := decodeRecord(stored)
	if err != nil {
		t.Fatal(err)
	}
	if n := rec.Nodes["b"]; rec.servers() != 1 || !n.Client || n.Pool != "" {
		t.Errorf("got %+v, want a server and a client node without a pool", rec)
	}
}

// Without its spec, a client node would seem to belong to no pool, and the cluster could destroy it.
func TestUnreadableSpecIsNotMissing(t *testing.T) {
	l, rec := &Local{dir: t.TempDir()}, &record{Nodes: map[string]nodeRecord{"web": {Client: true}}}
	if err := l.checkPool(rec, "web", ""); err != nil {
		t.Errorf("without a spec: %v", err)
	}
	if err := os.MkdirAll(filepath.Join(l.nodeDir("web"), "spec.json"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := l.checkPool(rec, "web", ""); !errors.Is(err, syscall.EISDIR) {
		t.Errorf("with a spec that cannot be read: %v", err)
	}
}
