// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestUnrelated(t *testing.T) {
	for file, want := range map[string]bool{
		".gitkeep": true, "README.md": true, "tls/ca.pem": true, "config/server.json": true, "raft-notes.txt": true, "snapshots/a.snap": true,
		"raft/raft.db": false, "node-id": false, "serf/local.keyring": false, "services/web": false, "data/raft/peers.info": false,
		"member/wal/0.wal": false, "default.etcd/member/snap/db": false,
		"store/holdfast-store.json": false, "members.json": false, "servers.json.tmp": false, "gossip-keyring-0a.json": false,
		"allow-repair": false, "second-cluster-20270104/lineage.json": false, "key-proof.json": false, "authority.key": false,
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, file)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
		if got := Unrelated(dir); (len(got) == 1) != want {
			t.Errorf("with %s, the unrelated entries are %q", file, got)
		}
	}
}

func TestEntryThatCannotBeInspected(t *testing.T) {
	dir := t.TempDir()
	if err := errors.Join(os.Symlink("loop", filepath.Join(dir, "loop")), os.Mkdir(filepath.Join(dir, "closed"), 0)); err != nil {
		t.Fatal(err)
	}
	if IsUnrelated(dir, "loop") {
		t.Error("a link that cannot be followed counts as unrelated")
	}
	if os.Geteuid() != 0 && IsUnrelated(dir, "closed") {
		t.Error("a directory without permissions counts as unrelated")
	}
}
