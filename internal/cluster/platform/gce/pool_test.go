// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

func poolOf(name, node string) platform.Cluster {
	c := modeltest.Cluster(node)
	c.Pool = name
	c.Nodes[0].Client = true
	return c
}

func TestOnlyItsPoolChangesNode(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p := c.open()
	c.ensure(p, modeltest.Cluster("a"))
	c.ensure(p, poolOf("web", "b"))
	c.refuses(func() error {
		_, err := p.Ensure(t.Context(), poolOf("db", "b"), nil)
		return err
	}, platform.ErrOtherPool)
	c.refuses(func() error { return p.Remove(t.Context(), modeltest.ClusterID, "db", "b", nil) }, platform.ErrOtherPool)
	if err := p.Remove(t.Context(), modeltest.ClusterID, "web", "b", nil); err != nil || c.machines()["b"] != "" {
		t.Errorf("its pool leaves %v: %v", c.machines(), err)
	}
}

// The pool's disk is the first by name.
func TestUnmanagedPoolHidesNoRules(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	servers := modeltest.Cluster("b")
	c.ensure(c.open(), servers)
	unmanaged := c.open(func(cfg *model.Config) { cfg.UnmanagedFirewall = true })
	c.ensure(unmanaged, poolOf("web", "a"))
	if found, err := c.unconfigured().Find(t.Context(), "b"); err != nil || len(found.Machines.SSHRanges) == 0 {
		t.Errorf("an import finds %+v, %v", found, err)
	}
	requireTitles(t, unmanaged.Notices(t.Context(), servers, nil), "The cluster needs firewall rules")
}

// One pool follows a new account, and the other is deleted. The rules are in a host project, which their descriptions record too.
func TestLastPoolNarrowsRules(t *testing.T) {
	c := newCloud(t, emulator.Config{Host: hostProject})
	byAccount := func(cfg *model.Config) { cfg.ByServiceAccount = true }
	servers := modeltest.Cluster("a")
	p := c.open(shared, byAccount)
	for _, part := range []platform.Cluster{servers, poolOf("web", "b"), poolOf("db", "c")} {
		c.ensure(p, part)
	}
	p = c.open(shared, byAccount, func(cfg *model.Config) { cfg.ServiceAccount = "other@holdfast-test.iam.gserviceaccount.com" })
	admitsAfter := func(err error, accounts int) {
		t.Helper()
		if err := errors.Join(err, p.NarrowAfterPool(t.Context(), servers.ID, nil)); err != nil {
			t.Fatal(err)
		}
		c.settled(p, servers)
		for _, f := range c.hostRules() {
			if len(f.TargetAccounts) != accounts {
				t.Errorf("%s targets %v, want %d accounts", f.Name, f.TargetAccounts, accounts)
			}
		}
	}
	c.ensure(p, servers)
	c.ensure(p, poolOf("web", "b"))
	admitsAfter(p.Narrow(t.Context(), servers, nil), 2)
	admitsAfter(p.Remove(t.Context(), servers.ID, "db", "c", nil), 1)
}
