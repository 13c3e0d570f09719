// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

func TestDefaultsDoNotDependOnTheStore(t *testing.T) {
	load := func(dir, failover, retention string) *engineconfig.Config {
		return loadFlags(t, "-hcl", fmt.Sprintf("stores = [{ path = %q }, { path = %q }]\n%s\nbackup {\ndestination = \"file:///backup\"\n%s\n}",
			filepath.Join(dir, "1"), filepath.Join(dir, "2"), failover, retention))
	}
	expect := func(what string, c *engineconfig.Config, mode, age string) {
		t.Helper()
		if c.WALFailover.Mode != mode || c.Backup.RetainAge != age {
			t.Errorf("%s: the mode is %s and retain_age %q, not %s and %q", what, c.WALFailover.Mode, c.Backup.RetainAge, mode, age)
		}
	}

	dir := t.TempDir()
	first := load(dir, "", "")
	expect("empty directories", first, options.AmongStores, "168h")
	expect("explicit values", load(dir, `wal_failover = "disabled"`, "retain_count = 30"), options.Disabled, "")
	flags := start{env: &command.Env{Getenv: func(string) string { return "" }}, insecure: true, listen: "127.0.0.1:8300", http: "127.0.0.1:8500"}
	flags.stores = []string{filepath.Join(dir, "1"), filepath.Join(dir, "2")}
	if c, err := flags.load(); err != nil || c.WALFailover.Mode != options.AmongStores {
		t.Errorf("holdfast start gets %+v, %v", c, err)
	}

	if err := store.Create(filepath.Join(dir, "1"), store.Identity{Cluster: first.Cluster.Name, ClusterID: first.Cluster.ID, Node: first.Node}); err != nil {
		t.Fatal(err)
	}
	expect("an older store", load(dir, "", ""), options.AmongStores, "168h")
}
