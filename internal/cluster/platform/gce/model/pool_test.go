// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
)

func TestRulesWaitForPool(t *testing.T) {
	cfg := modeltest.Config()
	cfg.ByServiceAccount = true
	pool := modeltest.Cluster("c")
	pool.Pool = "web"
	pool.Nodes[0].Client = true
	old := modeltest.Applied(cfg, pool)
	cfg.ServiceAccount = "next@holdfast-test.iam.gserviceaccount.com"
	servers := modeltest.Cluster("a", "b")
	have := modeltest.Applied(cfg, servers)
	have.Firewalls = old.Firewalls
	have.Instances = append(have.Instances, old.Instances...)
	if owners := have.Owners(); owners["c"] != (platform.Owner{Pool: "web"}) || !owners["a"].HasStores {
		t.Errorf("owners: %v", owners)
	}
	for narrows, account := range []string{old.Instances[0].Account, cfg.ServiceAccount} {
		have.Instances[2].Account = account
		p, err := model.PlanFor(cfg.Want(servers, cfg.NetworkPath()), have)
		if err != nil || len(p.Narrow) != narrows {
			t.Errorf("the pool has %s, and %d tasks narrow: %v", account, len(p.Narrow), err)
		}
	}
}

func TestBootDiskNamesThePoolOfAnUnlabeledMachine(t *testing.T) {
	have := model.Observed{
		Instances: []model.Instance{{Labels: map[string]string{model.LabelNode: "c"}}},
		Disks:     []model.Disk{{Labels: map[string]string{model.LabelNode: "c", model.LabelDisk: model.BootRole, model.LabelPool: "web"}}},
	}
	if got := have.Owners()["c"].Pool; got != "web" {
		t.Errorf("the pool is %q", got)
	}
}
