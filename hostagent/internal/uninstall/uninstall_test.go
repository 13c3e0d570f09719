// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package uninstall

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
)

func nodeSpec() *agentapi.Spec {
	return &agentapi.Spec{Cluster: agentapi.Cluster{Name: "orders", ID: "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f"}, Node: "a"}
}

// A removal requires the records to name the given cluster, or to be gone because an interrupted removal deleted them.
// Corrupt records stop it.
func TestRemovalRecords(t *testing.T) {
	spec := nodeSpec()
	const other = "00000000-7a53-4c1e-9a55-0f5b3d1c2e4f"
	claim := func(id string) string {
		return `{"format": "holdfast-node", "version": 1, "cluster": {"name": "orders", "id": "` + id + `"}, "node": "a"}`
	}
	for _, tc := range []struct {
		name, claim string
		spec        bool
		id          string
		says        string // expected in the error
	}{
		{"no records", "", false, spec.Cluster.ID, ""},
		{"ours", claim(spec.Cluster.ID), true, spec.Cluster.ID, ""},
		{"without a claim", "", true, spec.Cluster.ID, ""},
		{"claimed, never set up", claim(spec.Cluster.ID), false, spec.Cluster.ID, ""},
		{"a node of another cluster", "", true, other, "the node belongs to the cluster"},
		{"claimed for another cluster", claim(spec.Cluster.ID), false, other, "claimed by the cluster"},
		{"damaged", "{", true, spec.Cluster.ID, "node.json"},
		{"neither claim nor spec", "", false, spec.Cluster.ID, "the node's cluster cannot be determined"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			if tc.claim != "" {
				if err := os.WriteFile(filepath.Join(dir, claimFile), []byte(tc.claim), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if tc.name == "neither claim nor spec" {
				if err := os.Mkdir(filepath.Join(dir, nodedir.PKIDir), 0o700); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.WriteFile(filepath.Join(dir, nodedir.LockFile), nil, 0o600); err != nil { // left by an interrupted removal
				t.Fatal(err)
			}
			if tc.spec {
				if err := nodedir.Spec.Save(dir, nodedir.SpecRecord{Spec: spec}); err != nil {
					t.Fatal(err)
				}
			}
			got, err := Removal{ClusterID: tc.id, Dir: dir}.records()
			if tc.says != "" {
				if err == nil || !strings.Contains(err.Error(), tc.says) {
					t.Errorf("got %v", err)
				}
				return
			}
			if err != nil || (got != nil) != tc.spec {
				t.Errorf("%v %v", got, err)
			}
		})
	}
}

// The claim and foreign files outlive the records. The provider deletes the claim after all nodes are removed. The test
// fails if the whole directory is removed.
func TestRemovalForgets(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "holdfast")
	theirs := filepath.Join(dir, "data", "store", "wal")
	for _, name := range []string{"pki/ca.key", nodedir.SpecFile, nodedir.StoresFile, nodedir.StoresFile + ".new", claimFile, "data/store/wal"} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	var said []string
	r := Removal{Dir: dir, Report: func(s string) { said = append(said, s) }}
	for range 2 {
		if err := r.removeRecords(); err != nil {
			t.Fatal(err)
		}
		left, err := os.ReadDir(dir)
		if err != nil || len(left) != 2 || left[0].Name() != "data" || left[1].Name() != claimFile {
			t.Errorf("left: %v %v", left, err)
		}
		if _, err := os.Stat(theirs); err != nil {
			t.Error(err)
		}
	}
	if diff := cmp.Diff([]string{"remove the records in " + dir}, said); diff != "" {
		t.Errorf("want a report from the first call only: %s", diff)
	}
	if err := errors.Join(os.Remove(filepath.Join(dir, claimFile)), os.RemoveAll(filepath.Join(dir, "data"))); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := r.removeRecords(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("an empty directory is left: %v", err)
	}
}

// A directory that is not on a disk of the spec is reported instead of removed.
func TestRemovalLeaves(t *testing.T) {
	mount, plain := t.TempDir(), t.TempDir()
	var said []string
	Removal{
		Report:      func(s string) { said = append(said, s) },
		Directories: func(*agentapi.Spec) []layout.Want { return []layout.Want{{Path: mount, Mount: mount}, {Path: plain}} },
	}.leftDirectories(nodeSpec())
	if len(said) != 1 || !strings.Contains(said[0], plain) {
		t.Errorf("%v", said)
	}
}

// If the engine's configuration belongs to the cluster, it is removed with the agent's other files and nothing else.
// The test fails if all of /etc/holdfast is removed.
func TestRemovalConfiguration(t *testing.T) {
	spec := nodeSpec()
	r := Removal{ClusterID: spec.Cluster.ID}
	for _, tc := range []struct {
		name, text string
		known      bool
		says       string
	}{
		{"none", "", false, ""},
		{"ours", `{"cluster": {"name": "orders", "id": "` + spec.Cluster.ID + `"}}`, false, ""},
		{"generated from the spec", "{", true, ""},
		{"another cluster's", `{"cluster": {"name": "other", "id": "1"}}`, false, `belongs to the cluster "other"`},
		{"run by hand", `{"node_name": "a"}`, false, "belongs to the cluster"},
		{"damaged", "{", false, "cannot be determined"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			at := nodedir.EngineFiles{Dir: filepath.Join(t.TempDir(), "etc"), UID: -1, GID: -1}
			files := []string{"logs.yaml", "certs/theirs.crt", "certs/node.key", "certs/node.crt.new", "engine.json.new"}
			for _, name := range files {
				path := filepath.Join(at.Dir, name)
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			if tc.text != "" {
				if err := os.WriteFile(filepath.Join(at.Dir, nodedir.EngineFile), []byte(tc.text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			err := r.configuration(at, tc.known)
			if tc.says == "" && err != nil || tc.says != "" && (err == nil || !strings.Contains(err.Error(), tc.says)) {
				t.Errorf("%v", err)
			}
			if ferr := at.CheckForeign(false); (ferr != nil) != (tc.text != "") || at.CheckForeign(true) != nil {
				t.Errorf("without a record: %v", ferr)
			}
			if err := removeEngineFiles(at); err != nil {
				t.Fatal(err)
			}
			var left []string
			for _, name := range append(files, nodedir.EngineFile) {
				if _, err := os.Stat(filepath.Join(at.Dir, name)); err == nil {
					left = append(left, name)
				}
			}
			if diff := cmp.Diff([]string{"logs.yaml", "certs/theirs.crt"}, left); diff != "" {
				t.Error(diff)
			}
		})
	}
}
