// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package layout

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

func want(id string) Want {
	return Want{Field: "stores.0", Path: "/data/1", Otherwise: "Mount it.", Store: &store.Identity{Cluster: "orders", ClusterID: "c1", Node: "a", NodeID: "n1", StoreID: id}}
}

func TestDecide(t *testing.T) {
	ours := store.Identity{Cluster: "orders", ClusterID: "c1", Node: "a", NodeID: "n1", StoreID: "s1"}
	other := func(edit func(*store.Identity)) Found { id := ours; edit(&id); return Found{Store: &id} }
	onDevice := func(w Want) Want { w.Device = "/dev/sdb"; return w }
	recreate := func(w Want) Want { w.Recreate = true; return w }
	onMount := func(w Want) Want { w.Mount = "/data"; return w }
	for _, tc := range []struct {
		name string
		w    Want
		f    Found
		step Step
		says string // expected in the refusal
	}{
		{"missing", want(""), Found{Missing: true, StoreErr: store.ErrNoIdentity}, Make, ""},
		{"empty", want(""), Found{StoreErr: store.ErrNoIdentity}, Make, ""},
		{"ours", want("s1"), Found{Store: &ours}, Use, ""},
		{"ours, created but not yet recorded", want(""), Found{Store: &ours}, Use, ""},
		{"lost its identity", want("s1"), Found{StoreErr: store.ErrNoIdentity}, Use, "store s1 was here"},
		{"lost altogether", want("s1"), Found{Missing: true, StoreErr: store.ErrNoIdentity}, Use, "store s1 was here"},
		{"lost, may be recreated", recreate(want("s1")), Found{Missing: true, StoreErr: store.ErrNoIdentity}, Replace, ""},
		{"not mounted, may be recreated", recreate(onDevice(want("s1"))), Found{Mount: "8:1", Device: "8:16", StoreErr: store.ErrNoIdentity}, Use, "it is on device 8:1"},
		{"foreign files, may be recreated", recreate(want("s1")), Found{StoreErr: store.ErrForeign}, Use, "does not belong to this store"},
		{"recreated but not yet recorded", want("s0"), other(func(i *store.Identity) { i.Replaces = "s0" }), Use, ""},
		{"another store", want("s2"), Found{Store: &ours}, Use, `has store id "s1", but this node has "s2"`},
		{"another cluster", want(""), other(func(i *store.Identity) { i.ClusterID = "c9" }), Use, `cluster id "c9", but this node has "c1"`},
		{"another node", want(""), other(func(i *store.Identity) { i.Node = "b" }), Use, `node "b", but this node has "a"`},
		{"foreign files", want(""), Found{StoreErr: store.ErrForeign}, Use, "does not belong to this store"},
		{"damaged", want("s1"), Found{StoreErr: store.ErrCorrupt}, Use, "corrupt"},
		{"a file", want(""), Found{NotDir: true}, Use, "not a directory"},
		{"on its device", onDevice(want("")), Found{Mount: "8:16", Device: "8:16", StoreErr: store.ErrNoIdentity}, Make, ""},
		{"not mounted", onDevice(want("")), Found{Mount: "8:1", Device: "8:16", StoreErr: store.ErrNoIdentity}, Use, "it is on device 8:1, not on 8:16 (/dev/sdb)"},
		{"device missing", onDevice(want("")), Found{Mount: "8:1", DeviceErr: os.ErrNotExist}, Use, "cannot be inspected"},
		{"on its mount", onMount(want("")), Found{Point: "/data", StoreErr: store.ErrNoIdentity}, Make, ""},
		{"nothing mounted on its mount point", onMount(want("")), Found{Point: "/", Missing: true, StoreErr: store.ErrNoIdentity}, Use, "it is on the mount /, not on /data"},
		{"side disk", Want{Field: "side_disk", Path: "/side"}, Found{Missing: true}, Make, ""},
		{"side disk exists", Want{Field: "side_disk", Path: "/side"}, Found{}, Use, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			step, err := Decide(tc.w, tc.f)
			if tc.says == "" {
				if err != nil || step != tc.step {
					t.Errorf("step %d, %v; want %d", step, err, tc.step)
				}
				return
			}
			e, ok := errors.AsType[*problem.Cause](err)
			if !ok || !strings.Contains(e.Why, tc.says) || e.Next == "" || !strings.HasPrefix(e.Field, tc.w.Field) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestApply(t *testing.T) {
	dir := t.TempDir()
	w := want("")
	w.Path = filepath.Join(dir, "data", "1")
	id, err := Apply(w)
	if err != nil || id == "" {
		t.Fatal(id, err)
	}
	if again, err := Apply(w); err != nil || again != id {
		t.Fatalf("again: %s %v", again, err)
	}
	if fi, err := os.Stat(w.Path); err != nil || fi.Mode().Perm() != 0o700 {
		t.Errorf("%v %v", fi, err)
	}
	w.Store.StoreID = id
	if err := os.Rename(w.Path, w.Path+".away"); err != nil { // as when the disk is not mounted
		t.Fatal(err)
	}
	if _, err := Apply(w); err == nil {
		t.Error("an empty store was created in place of an old one")
	}
	if _, err := os.Stat(w.Path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the directory was created despite the refusal: %v", err)
	}
	w.Recreate, w.Store.Bootstrapped = true, []string{"default"}
	next, err := Apply(w)
	if err != nil || next == id {
		t.Fatal(next, err)
	}
	got, err := store.Read(w.Path)
	if err != nil || got.StoreID != next || got.Replaces != id || !cmp.Equal(got.Bootstrapped, []string{"default"}) {
		t.Errorf("recreated store: %+v %v", got, err)
	}
	if again, err := Apply(w); err != nil || again != next {
		t.Errorf("not yet recorded: %s %v", again, err)
	}
	side := Want{Field: "side_disk", Path: filepath.Join(dir, "side"), Device: "/dev/null"}
	if _, err := Apply(side); err == nil || !strings.Contains(err.Error(), "not a block device") {
		t.Errorf("a character device: %v", err)
	}
}

// The engine's files are owned by its user, even if an earlier run was interrupted between creating them and changing
// their owner. The test fails if ensureOwner is not called, is called only after Make, or is not recursive.
func TestOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("requires root to change file owners")
	}
	dir := t.TempDir()
	w := want("")
	w.Path, w.Owner = filepath.Join(dir, "data", "1"), &Owner{UID: 4711, GID: 4712}
	side := Want{Field: "side_disk", Path: filepath.Join(dir, "side"), Owner: w.Owner}
	log, link := filepath.Join(w.Path, "raft", "default", "wal"), filepath.Join(w.Path, "raft", "link")
	journal, theirs, outside := filepath.Join(side.Path, "side", "s1", "journal"), filepath.Join(side.Path, "theirs"), filepath.Join(dir, "outside")
	mine := []string{w.Path, filepath.Join(w.Path, store.FileName), filepath.Join(w.Path, store.LockName), side.Path, log, filepath.Dir(log), link, journal, filepath.Dir(journal)}
	for _, again := range []bool{false, true} {
		if again {
			for _, path := range []string{filepath.Join(w.Path, store.LockName), log, journal, theirs, outside} {
				if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			if err := os.Symlink(outside, link); err != nil {
				t.Fatal(err)
			}
			for _, path := range mine { // the previous ID of the engine's user
				if err := os.Lchown(path, 4700, 4701); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, w := range []Want{w, side} {
			if _, err := Apply(w); err != nil {
				t.Fatal(err)
			}
		}
		for _, path := range mine {
			fi, err := os.Lstat(path)
			if !again && errors.Is(err, os.ErrNotExist) {
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			if st := fi.Sys().(*syscall.Stat_t); st.Uid != 4711 || st.Gid != 4712 {
				t.Errorf("again %v: %s belongs to %d:%d", again, path, st.Uid, st.Gid)
			}
		}
	}
	for _, path := range []string{theirs, outside} {
		if fi, err := os.Stat(path); err != nil || fi.Sys().(*syscall.Stat_t).Uid != 0 {
			t.Errorf("the owner of %s was changed: %v", path, err)
		}
	}
	if fi, err := os.Stat(filepath.Dir(w.Path)); err != nil || fi.Mode().Perm() != 0o755 {
		t.Errorf("the owner cannot traverse the parent directory: %v %v", fi, err)
	}
}

// A log must not fail over to its own device. Unknown devices are not reported.
func TestSharedDevices(t *testing.T) {
	disks := map[string][2]string{
		"/d/1": {"/dev/sda", "8:0"}, "/d/2": {"/dev/sdb", "8:16"}, "/d/3": {"/dev/sda", "8:0"},
		"/side": {"/dev/sda", "8:0"}, "/other": {"/dev/sdc", "8:32"}, "/o/1": {"", "0:42"}, "/o/side": {"", "0:42"},
	}
	device := func(path string) (name, number string) { return disks[path][0], disks[path][1] }
	for _, tc := range []struct {
		mode, side string
		stores     []string
		want       []Shared
	}{
		{"disabled", "/side", []string{"/d/1"}, nil},
		{"side-disk", "/side", []string{"/d/1"}, []Shared{{"/d/1", "/side", "/dev/sda"}}},
		{"side-disk", "/other", []string{"/d/1"}, nil},
		{"side-disk", "/unknown", []string{"/not/known"}, nil},
		{"side-disk", "/o/side", []string{"/o/1"}, []Shared{{"/o/1", "/o/side", "0:42"}}},
		{"among-stores", "", []string{"/d/1", "/d/2"}, nil},
		{"among-stores", "", []string{"/d/1", "/d/2", "/d/3"}, []Shared{{"/d/3", "/d/1", "/dev/sda"}}}, // the last store fails over to the first
	} {
		s := &agentapi.Spec{WALFailover: agentapi.WALFailover{Mode: tc.mode}, SideDisk: &agentapi.SideDisk{Path: tc.side}}
		for _, path := range tc.stores {
			s.Stores = append(s.Stores, agentapi.StoreSpec{Path: path})
		}
		if diff := cmp.Diff(tc.want, SharedDevices(s, device)); diff != "" {
			t.Errorf("%s %v: %s", tc.mode, tc.stores, diff)
		}
	}
}
