// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// A server keeps the checks of its first start, also if it has found its cluster only later.
func TestServerKeepsItsChecks(t *testing.T) {
	expect := func(what, dir string, err error, want bool) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		if got := hasStrictChecks(&engineconfig.File{DataDir: dir}); got != want {
			t.Errorf("%s has the strict checks: %t, want %t", what, got, want)
		}
	}
	dir := t.TempDir()
	expect("an empty directory", dir, nil, false)
	c := loadFlags(t, "-data-dir", dir)
	found := nodeConfig(c, "test", nil)
	c.Cluster.ID = ""
	expect("a new store", dir, errors.Join(initStores(c, hclog.NewNullLogger()), assignStores(&found)), false)
	expect("a damaged identity", dir, os.WriteFile(filepath.Join(dir, store.FileName), []byte("{"), 0o600), true)

	dir = t.TempDir()
	expect("a store without the record", dir, store.Create(dir, store.Identity{Cluster: found.Cluster, ClusterID: found.ClusterID, Node: found.Node}), true)
}
