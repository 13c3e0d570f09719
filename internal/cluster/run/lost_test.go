// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
)

// A lost store is recreated on one node at a time, and only while the other nodes have all acknowledged writes.
func TestLostStores(t *testing.T) {
	for name, tc := range map[string]struct {
		lost, waiting   string // one letter per node
		recreated, says string
	}{
		"none":                       {},
		"one":                        {lost: "b", recreated: "b"},
		"two of three":               {lost: "bc", says: "the stores of b, c are lost, and the others are not a majority"},
		"while another one joins":    {lost: "b", waiting: "c", says: "node c is not a full member of the cluster yet: it catches up"},
		"another one joins, no loss": {waiting: "c"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := clustertest.ThreeNodes()
				p := &clustertest.Platform{Machines: clustertest.Machines(d), Agents: map[string]*clustertest.Agent{}}
				for _, n := range d.Names() {
					a := &clustertest.Agent{State: agentapi.Status{Engine: agentapi.Engine{State: agentapi.EngineRunning}}}
					if strings.Contains(tc.lost, n) {
						a.Lost, a.State.Engine.State = true, agentapi.EngineNone
					}
					if strings.Contains(tc.waiting, n) {
						a.State.Engine.Stores = &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{{Name: "default", Waiting: "it catches up"}}}}}
					}
					p.Agents[n] = a
				}
				p.Serve(t)
				w := &Apply{Platform: p, Want: d, ID: "an id", Step: func(string, ...any) {}}
				err := w.putSpecs(t.Context(), p.Machines)
				if (err == nil) != (tc.says == "") || err != nil && !strings.Contains(err.Error(), tc.says) {
					t.Errorf("got %v", err)
				}
				for n, a := range p.Agents {
					lost := strings.Contains(tc.lost, n)
					if (a.Put == nil) != (lost && n != tc.recreated) || a.Put != nil && (a.Put.ReplaceLost != (n == tc.recreated) || a.Put.New) {
						t.Errorf("node %s got %+v", n, a.Put)
					}
				}
				w.First = true
				if err := w.putSpecs(t.Context(), p.Machines); err != nil || !p.Agents["a"].Put.New {
					t.Errorf("the first apply of a cluster: %v, %+v", err, p.Agents["a"].Put)
				}
			})
		})
	}
}
