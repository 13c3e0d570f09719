// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package damage

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestExpire(t *testing.T) {
	kept := []KeptFile{
		{Path: "new", Bytes: 10, Stamp: "3"},
		{Path: "cause", Bytes: 10, Stamp: "2", Aside: "dir"},
		{Path: "intact", Bytes: 10, Stamp: "2", Aside: "dir", Intact: true},
		{Path: "old", Bytes: 10, Stamp: "1"},
	}
	for _, c := range []struct {
		other      Copy
		room       int64
		expired    []string
		expendable int64
	}{
		{Unproven, 0, nil, 20},
		{Unproven, -100, []string{"old", "new"}, 0},
		{OnLeader, 0, nil, 40},
		{OnLeader, -11, []string{"intact", "old"}, 20},
		{OnThisServer, 100, []string{"intact"}, 30},
		{OnThisServer, -10, []string{"intact"}, 30},
		{OnThisServer, -100, []string{"intact", "old", "cause", "new"}, 0},
	} {
		expired, expendable := Expire(kept, c.room, func(string) Copy { return c.other })
		var paths []string
		for _, f := range expired {
			paths = append(paths, f.Path)
		}
		if !slices.Equal(paths, c.expired) || Bytes(expendable) != c.expendable {
			t.Errorf("%+v: %v expire, and %v are expendable", c, paths, expendable)
		}
	}
}

func TestOnlyEvidenceIsListed(t *testing.T) {
	root := t.TempDir()
	stamp := Stamp(time.Now())
	incident := "store/corrupt/" + stamp + "-default/"
	const diverged = "store/corrupt/20260101T000000.000Z-default/default/"
	want := map[string]string{
		diverged + "diverged.json":                              "",
		diverged + "raft.db":                                    "",
		incident + "default/snapshots/1-2-3/state.bin":          "intact",
		incident + "default/snapshots.unused-1/1-2-3/state.bin": "",
		incident + "default/wal/1.wal.dropped-8":                "",
		"side/default/abandoned-20260101T000000Z-2":             "",
		"side/default/corrupt-notes":                            "",
		"side/default.corrupt-" + stamp + "/abandoned-1":        "",
		incident + "fence":                                      "damaged",
		incident + "default/wal/1.wal":                          "cause",
		incident + "default/wal/11.wal":                         "intact",
		incident + "default/lineage.json":                       "",
		"store/corrupt/notes-default/file":                      "",
		"store/raft/default/wal/1.wal":                          "",
		"side/default/1.jnl":                                    "",
		"side/default/corrupt-20260101T000000Z-2":               "damaged",
		"side/default.corrupt-" + stamp + "/1.jnl":              "intact",
		"side/default.corrupt-copy/1.jnl":                       "",
	}
	got := map[string]string{}
	for name := range want {
		got[name] = ""
		path := filepath.Join(root, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	store := filepath.Join(root, "store")
	err := errors.Join(
		Condemn(filepath.Join(root, incident, "default"), finding("wal/1.wal", 0)),
		os.Symlink(filepath.Join(store, "raft"), filepath.Join(root, incident, "link")),
	)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range slices.Concat(KeptInStore(store, "default"), KeptOnSide(filepath.Join(root, "side"), store, "default")) {
		name := f.Path[len(root)+1:]
		switch {
		case f.Intact:
			got[name] = "intact"
		case f.Aside != "":
			got[name] = "cause"
		default:
			got[name] = "damaged"
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
