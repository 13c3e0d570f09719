// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health/healthtest"
)

// Only a disk that hangs or fails makes a plan refuse. Every failover makes an apply wait.
func TestFailback(t *testing.T) {
	for name, tc := range map[string]struct {
		log              api.Failover
		stalled, returns bool
	}{
		"the disk responds again": {returns: true},
		"the disk keeps up":       {log: api.Failover{KeepsUp: true}},
		"a call is late":          {log: api.Failover{HungNS: int64(2 * time.Second)}},
		"the disk hangs":          {log: api.Failover{HungNS: int64(6 * time.Second)}, stalled: true},
		"the disk fails":          {log: api.Failover{PrimaryError: "input/output error"}, stalled: true},
	} {
		tc.log.Active = api.Secondary
		seen := observe.Node{Name: "b"}
		seen.Status.Engine = agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Node: "b", Stores: healthtest.Judged(api.Store{Path: "/data", Failover: tc.log})}}
		nodes := Nodes(clustertest.ThreeNodes(), observe.Nodes{"b": seen})
		if got := AfterFailback(nodes)[0].problemOf(health.FailedOver) != ""; got != tc.stalled || (len(seen.Stalled()) > 0) != tc.stalled {
			t.Errorf("%s: a plan sees the failover: %t; stalled: %v", name, got, seen.Stalled())
		}
		for _, server := range []string{"a", "b"} {
			if blocks := slices.ContainsFunc(nodes[0].Findings, func(f health.Finding) bool { return f.Kind == health.FailedOver && f.BlocksStop(server) }); blocks == tc.log.KeepsUp {
				t.Errorf("%s: the failover prevents a stop of %s: %t", name, server, blocks)
			}
		}
		if nodes[0].problemOf(health.FailedOver) == "" || (Failback(nodes) != "") != tc.returns {
			t.Errorf("%s: an apply sees %+v, and waits for %q", name, nodes[0].Findings, Failback(nodes))
		}
	}
}
