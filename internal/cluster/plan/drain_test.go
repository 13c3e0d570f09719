// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

func TestMayDrain(t *testing.T) {
	ready := func(stateMS, passingMS int64) *api.LoadBalancer {
		return &api.LoadBalancer{State: api.BalancerReady, StateMS: stateMS, PassingMS: passingMS, Checked: passingMS > 0}
	}
	failing := func(stateMS int64) *api.LoadBalancer {
		return &api.LoadBalancer{State: api.BalancerNotReady, StateMS: stateMS}
	}
	checked, unchecked := ready(1e6, 1e6), ready(1e6, 0)
	for name, tc := range map[string]struct {
		own   *api.LoadBalancer
		other Node
		want  string
	}{
		"passed long enough":        {checked, Node{Balancer: ready(20000, 15000)}, ""},
		"first check came late":     {checked, Node{Balancer: ready(60000, 14000)}, "for less than 15s"},
		"not checked yet":           {checked, Node{Balancer: ready(60000, 0)}, "has not received"},
		"not a backend":             {checked, Node{Balancer: ready(135000, 0)}, ""},
		"no load balancer yet":      {unchecked, Node{Balancer: ready(15000, 0)}, ""},
		"just restarted, unchecked": {unchecked, Node{Balancer: ready(14000, 0)}, "has not received"},
		"draining":                  {checked, Node{Balancer: &api.LoadBalancer{State: api.BalancerDraining}}, "is draining"},
		"voter fails":               {checked, Node{Voter: true, Balancer: failing(1e6)}, "fails"},
		"non-voter catches up":      {checked, Node{Balancer: failing(1000)}, "fails"},
		"non-voter is broken":       {checked, Node{Balancer: failing(1e6)}, ""},
		"starting":                  {checked, Node{Findings: []health.Finding{{Kind: health.EngineStarting, Summary: "starting"}}}, "starting"},
		"down":                      {checked, Node{}, ""},
	} {
		tc.other.Name = "b"
		got := MayDrain([]Node{{Name: "a", Balancer: tc.own}, tc.other}, "a", 15*time.Second)
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestNeedsDrain(t *testing.T) {
	for name, tc := range map[string]struct {
		own            *api.LoadBalancer
		alone          bool
		needs, drained bool
	}{
		"no health port":   {},
		"ready":            {own: &api.LoadBalancer{State: api.BalancerReady, StateMS: 1e6}, needs: true},
		"only server":      {own: &api.LoadBalancer{State: api.BalancerReady}, alone: true},
		"failing briefly":  {own: &api.LoadBalancer{State: api.BalancerNotReady, StateMS: 1000}, needs: true},
		"failing for long": {own: &api.LoadBalancer{State: api.BalancerNotReady, StateMS: 15000}},
		"draining":         {own: &api.LoadBalancer{State: api.BalancerDraining, StateMS: 14000}, needs: true},
		"drained":          {own: &api.LoadBalancer{State: api.BalancerDraining, StateMS: 15000}, needs: true, drained: true},
	} {
		nodes := []Node{{Name: "a", Balancer: tc.own}, {Name: "b", Client: tc.alone}}
		if needs, why := NeedsDrain(nodes, "a", 15*time.Second), IsDrained(nodes, "a", 15*time.Second); needs != tc.needs || (why == "") != tc.drained {
			t.Errorf("%s: needs a drain: %t; not drained because %q", name, needs, why)
		}
	}
}
