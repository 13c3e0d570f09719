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
	want := cfg.Want(servers, cfg.NetworkPath())
	have.Firewalls = rulesOf(model.Narrowing(want, have))
	for narrows, account := range []string{old.Instances[0].Account, cfg.ServiceAccount} {
		have.Instances[2].Account = account
		p, err := model.PlanFor(want, have.AfterPools(cfg.Cluster))
		byPool, _ := model.NarrowingAfterPool(have)
		if err != nil || len(p.Narrow) != narrows || len(byPool.Parallel) != narrows || len(want.LagNotices(have)) == narrows {
			t.Errorf("the pool has %s; tasks that narrow: %d of the cluster, %d of the pool: %v", account, len(p.Narrow), len(byPool.Parallel), err)
		}
	}
	have.Unresponsive = []string{have.Reserved[0].Zone}
	if _, err := model.NarrowingAfterPool(have); err == nil {
		t.Error("the rules are narrowed, although a zone may hide a machine")
	}
	have.Instances[2].Account = old.Instances[0].Account
	have.Firewalls[0].SourceAccounts = old.Firewalls[0].SourceAccounts
	if p, _ := model.PlanFor(want, have.AfterPools(cfg.Cluster)); len(p.Narrow) == 0 {
		t.Error("the plan hides that a rule has lost the new account")
	}
}

func rulesOf(p model.Plan) (rules []model.Firewall) {
	for _, a := range p.Actions() {
		rules = append(rules, a.Firewall)
	}
	return rules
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

func TestClusterDecidesWhoManagesTheRules(t *testing.T) {
	server := model.Disk{Labels: map[string]string{model.LabelFirewall: "host"}}
	pooled := model.Disk{Labels: map[string]string{model.LabelFirewall: model.NoFirewall, model.LabelPool: "web"}}
	for want, disks := range map[string][]model.Disk{"host": {pooled, server}, model.NoFirewall: {pooled}} {
		if got, certain := (model.Observed{Disks: disks}).FirewallLabel("orders"); got != want || !certain {
			t.Errorf("the label is %q instead of %q; certain: %t", got, want, certain)
		}
	}
}
