// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits/model"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// withNodeW returns one server, and the node w in each of the given roles.
func withNodeW(shape edits.Shape, roles ...edits.Role) edits.Config {
	c := edits.Initial(shape)
	c.Nodes = map[string]edits.Node{"a": {Role: edits.Voter}}
	for _, role := range roles {
		n := edits.Node{Role: role, Machine: edits.Machine{Host: 1}}
		if role == edits.Pooled {
			c.PoolNodes = map[string]edits.Node{"w": n}
		} else {
			c.Nodes["w"] = n
		}
	}
	return c
}

// converge applies c, which must be complete after that.
func converge(t *testing.T, w edits.World, c edits.Config) {
	t.Helper()
	apply(t, w, c, edits.Interruption{})
	if difference := w.Differs(c); difference != "" {
		t.Error(difference)
	}
	if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" {
		t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
	}
}

// No plan can tell the owner of a machine that is down, so the failed apply records the node in the cluster's state.
func TestClusterLeavesNodeOfPool(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		right := withNodeW(edits.SSH, edits.Pooled)
		wrong := withNodeW(edits.SSH, edits.Pooled, edits.Client)
		accept := func(c edits.Config) []string {
			p := w.Plan(c)
			if p.Refusal != "" {
				t.Fatal(p.Refusal)
			}
			return p.Lines
		}
		apply(t, w, right, edits.Interruption{})
		w.Kill("w")
		accept(wrong)
		if o := w.Apply(edits.Interruption{}); o.Error == "" {
			t.Fatal("a node without a machine has joined")
		}
		w.Heal()
		accept(wrong)
		if o := w.Apply(edits.Interruption{}); !strings.Contains(o.Error, "belongs to the pool web") {
			t.Fatalf("the cluster takes the node: %+v", o)
		}
		if lines := accept(right); !slices.Contains(lines, "node w: leave the cluster") {
			t.Fatalf("the state lacks the node: %v", lines)
		}
		if o := w.Apply(edits.Interruption{}); o.Error != "" || len(o.Disruptions) > 0 || w.Differs(right) != "" {
			t.Errorf("the revert: %s %v %s", o.Error, o.Disruptions, w.Differs(right))
		}
	})
}

func TestPostponedNodeLeavesWithItsPool(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		converge(t, w, withNodeW(edits.GCE, edits.Client))
		c := withNodeW(edits.GCE, edits.Pooled)
		c.Values["moved_to_pool"] = []any{"w"}
		c.PoolValues = map[string]any{"gce.machine_type": "n2-standard-4"}
		w.Plan(c)
		if o := w.Apply(edits.Interruption{}); !strings.Contains(strings.Join(o.Texts, "\n"), "left unchanged") {
			t.Fatalf("the node was not postponed: %+v", o)
		}
		converge(t, w, withNodeW(edits.GCE))
	})
}

// The rules change from tags to a new account, then to another one, and then while the pool is deleted.
func TestNewAccountTakesOneApply(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		for i := range 4 {
			c := withNodeW(edits.GCE, edits.Pooled)
			c.Nodes = edits.Initial(edits.GCE).Nodes
			c.Values["gce.firewall_by_service_account"] = i > 0
			c.Values["gce.service_account"] = edits.Accounts[i%2]
			if i == 3 {
				c.PoolNodes = nil
			}
			converge(t, w, c)
		}
	})
}

// The test fails without plan.Network.complete.
func TestPoolInheritsNetwork(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		c := withNodeW(edits.GCE)
		c.Values["gce.firewall_by_service_account"] = false
		c.Values["gce.ssh_via"] = "internal"
		c.Dependents = map[string]map[string]any{edits.PoolAddress: {"name": "web", "nodes": map[string]any{"w": map[string]any{}}}}
		apply(t, w, c, edits.Interruption{})
		if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" {
			t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
		}
		server, client := w.Instance("a"), w.Instance("w")
		if client.Zone != server.Zone || client.Subnetwork != server.Subnetwork || client.Via() != server.Via() {
			t.Errorf("the pool has %+v, and the cluster %+v", client, server)
		}
		if client.Account != "" || server.Account == "" {
			t.Errorf("the pool has the account %q, and the cluster %q", client.Account, server.Account)
		}
	})
}

// The test fails if plan.Network lacks the labels, or if changesNetwork ignores them.
func TestPoolFollowsLabels(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		c := withPlainPool(false, "w")
		c.Dependents[edits.PoolAddress]["gce"] = map[string]any{"labels": map[string]any{"team": "web"}}
		apply(t, w, c, edits.Interruption{})
		for _, env := range []string{"staging", "prod", ""} {
			c.Values["gce.labels.team"] = "storage"
			c.Values["gce.labels.env"] = env
			if env == "" {
				delete(c.Values, "gce.labels.env")
			}
			if o := apply(t, w, c, edits.Interruption{}); len(o.Disruptions) > 0 {
				t.Errorf("the label %q has disturbed nodes: %v", env, o.Disruptions)
			}
			if got := w.Instance("w").Labels; got["env"] != env || got["team"] != "web" {
				t.Errorf("with the cluster's label %q, the pool has %v", env, got)
			}
			if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" {
				t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
			}
		}
	})
}

// A node keeps its known address while another joins, and while its machine is replaced.
func TestPoolExportsPlaces(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		apply(t, w, withPlainPool(false, "w"), edits.Interruption{})
		c := withPlainPool(false)
		c.Dependents[edits.PoolAddress]["nodes"] = map[string]any{"w": map[string]any{"recreate_trigger": "1"}, "x": map[string]any{}}
		planned := func(node string) bool {
			address := w.Planned(edits.PoolAddress, "node_addresses", node)
			instance := w.Planned(edits.PoolAddress, "instances", node)
			if !address.IsKnown() && !instance.IsKnown() {
				return false
			}
			want := w.Instance(node)
			if !address.Equal(tftypes.NewValue(tftypes.String, want.Address)) || !strings.Contains(instance.String(), want.Zone+"/instances/"+want.Name) {
				t.Errorf("node %s: the plan has %v and %v for %+v", node, address, instance, want)
			}
			return true
		}
		if p := w.Plan(c); p.Refusal != "" || !planned("w") || planned("x") {
			t.Errorf("only the place of x must be unknown: %s%s", p.Refusal, p.Changes)
		}
		apply(t, w, c, edits.Interruption{})
		if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" || !planned("w") || !planned("x") {
			t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
		}
	})
}

// The test fails without plan.Update.changesNetwork.
func TestPoolFollowsNetwork(t *testing.T) {
	for path, value := range map[string]any{"gce.ssh_via": "internal", "gce.manage_firewall": false} {
		t.Run(path, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				w := model.New(t, edits.GCE)
				c := withNodeW(edits.GCE)
				c.Dependents = map[string]map[string]any{edits.PoolAddress: {"name": "web", "nodes": map[string]any{"w": map[string]any{}},
					"gce": map[string]any{"service_account": c.Values["gce.service_account"]}}}
				apply(t, w, c, edits.Interruption{})
				c.Values[path] = value
				apply(t, w, c, edits.Interruption{})
				if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" {
					t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
				}
			})
		})
	}
}

// The test fails without plan.Network.leavesNoWayInto. It then follows the advice of the refusal.
func TestPoolChoosesItsWayBesideExternal(t *testing.T) {
	for _, way := range []string{"external", "internal"} {
		t.Run(way, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				w := model.New(t, edits.GCE)
				c := withPlainPool(false, "w")
				c.Values["gce.ssh_via"] = "internal"
				apply(t, w, c, edits.Interruption{})
				c.Values["gce.ssh_via"] = "external"
				if p := w.Plan(c); p.Refusal != "" {
					t.Fatal(p.Refusal)
				}
				if o := w.Apply(edits.Interruption{}); !strings.Contains(o.Error, "Set the pool's gce.ssh_via") || o.Outage != "" {
					t.Fatalf("%+v", o)
				}
				if way == "external" {
					w.LeaveNetwork() // the pool must change while none of its agents responds
				}
				c.Dependents[edits.PoolAddress]["gce"] = map[string]any{"ssh_via": way}
				apply(t, w, c, edits.Interruption{})
				if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" {
					t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
				}
				if client := w.Instance("w"); string(client.Via()) != way || client.Public != (way == "external") {
					t.Errorf("the pool has %+v", client)
				}
			})
		})
	}
}

// withPlainPool returns a cluster whose pool has the named nodes, and no service account.
func withPlainPool(byAccount bool, names ...string) edits.Config {
	c := withNodeW(edits.GCE)
	c.Values["gce.firewall_by_service_account"] = byAccount
	nodes := map[string]any{}
	for _, name := range names {
		nodes[name] = map[string]any{}
	}
	c.Dependents = map[string]map[string]any{edits.PoolAddress: {"name": "web", "nodes": nodes}}
	return c
}

// The pool's machines keep the rules wide.
func TestExistingPoolNeedsNoAccount(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		for _, c := range []edits.Config{withPlainPool(false, "w"), withPlainPool(true, "w"), withPlainPool(true, "w", "x")} {
			apply(t, w, c, edits.Interruption{})
			if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" {
				t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
			}
		}
	})
}

// The test fails without run.Pool.checkAccount.
func TestNarrowRulesRefusePoolWithoutAccount(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		if p := w.Plan(withPlainPool(true, "w")); p.Refusal != "" {
			t.Fatal(p.Refusal)
		}
		if o := w.Apply(edits.Interruption{}); !strings.Contains(o.Error, "firewall rules do not admit the pool") || o.Outage != "" {
			t.Fatalf("%+v", o)
		}
		apply(t, w, withPlainPool(false, "w"), edits.Interruption{}) // the error's advice
	})
}

// Release 0.5.0 accepted a pool that names its network and zones. The advised pool follows the advice of the refusal.
func TestOwnRuleAdmitsPoolWithoutAccount(t *testing.T) {
	for name, gce := range map[string]map[string]any{
		"released":  {"network": "default", "zones": []any{edits.Zone}},
		"advised":   {"network": "default", "ssh_via": "internal"},
		"unmanaged": {"manage_firewall": false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				w := model.New(t, edits.GCE)
				w.AdmitAll()
				c := withPlainPool(true, "w")
				c.Dependents[edits.PoolAddress]["gce"] = gce
				texts := strings.Join(apply(t, w, c, edits.Interruption{}).Texts, "\n")
				if strings.Contains(texts, "firewall rules do not admit the pool") == (name == "unmanaged") {
					t.Errorf("the apply said: %s", texts)
				}
				if p := w.Plan(c); p.Refusal+p.Changes+w.Drift() != "" {
					t.Errorf("the next plan: %s%s%s", p.Refusal, p.Changes, w.Drift())
				}
			})
		})
	}
}

// The pool is refreshed while the servers have the new version of the key, and the revert changes only the cluster.
func TestRevertedGossipKeyIsNoDrift(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.SSH)
		withKey := func(version string) edits.Config {
			c := withNodeW(edits.SSH, edits.Pooled)
			c.Values["gossip_key"] = strings.Repeat(version, 42) + "A="
			c.Values["gossip_key_version"] = version
			return c
		}
		converge(t, w, withKey("1"))
		apply(t, w, withKey("2"), edits.Interruption{After: 1, Kill: true})
		converge(t, w, withKey("1"))
	})
}

// A change of a value that the pool does not inherit applies only the cluster, and leaves the pool's state current.
func TestClusterChangeIsNoDrift(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := model.New(t, edits.GCE)
		c := withNodeW(edits.GCE, edits.Pooled)
		c.Nodes = edits.Initial(edits.GCE).Nodes
		converge(t, w, c)
		c.Values["gce.firewall_by_service_account"] = false
		converge(t, w, c)
		c.Values["ports.dns"] = 8653
		converge(t, w, c)
	})
}
