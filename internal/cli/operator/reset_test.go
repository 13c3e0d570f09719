// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package operator

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

func TestResetNeedsALeaderOfTheSameCluster(t *testing.T) {
	for _, tc := range []struct {
		clusterID, leader string
		allowed           bool
	}{{"ours", "a", true}, {"another", "a", false}, {"ours", "", false}, {"ours", "c", false}} {
		other := api.NodeStores{ClusterID: tc.clusterID, Node: "b", Stores: []api.Store{{Partitions: []api.Partition{{Name: "default", Leader: tc.leader}}}}}
		if _, err := checkRemainingCluster(other, store.Identity{ClusterID: "ours", Node: "c"}); (err == nil) != tc.allowed {
			t.Errorf("%+v: got %v", tc, err)
		}
	}
}

func TestResetRefusesAnOpenStoreWithACorruptIdentity(t *testing.T) {
	dir := t.TempDir()
	lock, err := store.LockDir(dir)
	if err := errors.Join(err, os.WriteFile(filepath.Join(dir, store.FileName), []byte("{"), 0o600)); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Close() }()
	_, locked := store.LockDir(dir)
	if refusal, ok := errors.AsType[*problem.Cause](new(reset).run(t.Context(), dir)); !ok || refusal.Why != locked.Error() {
		t.Errorf("got %v, want %v", refusal, locked)
	}
}
