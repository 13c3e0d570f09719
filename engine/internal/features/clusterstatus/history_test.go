// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clusterstatus

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func report(node, leader string, term uint64, log api.Failover) *api.NodeStores {
	p := api.Partition{Name: "default", State: "Follower", Leader: leader, Term: term}
	if node == leader {
		p.State = "Leader"
	}
	return &api.NodeStores{Node: node, Stores: []api.Store{{Path: "/d", Partitions: []api.Partition{p}, Failover: log}}}
}

func TestHistory(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	well := api.Failover{Mode: "disabled", Active: api.Primary}
	hung := api.Failover{Mode: "disabled", Active: api.Primary, HungNS: int64(time.Minute)}
	over := api.Failover{Mode: "side-disk", Active: api.Secondary, SwitchCount: 1, LastSwitch: &api.Switch{At: at(2), Reason: "slow"}}
	back := api.Failover{Mode: "side-disk", Active: api.Primary, SwitchCount: 2, LastSwitch: &api.Switch{At: at(5)}}
	var a, b History
	for second, step := range [][2]*api.NodeStores{
		{report("a", "", 1, well), report("b", "", 1, well)},
		{report("a", "a", 2, well), report("b", "a", 2, well)},
		{report("a", "a", 2, over), report("b", "", 3, well)},
		{report("a", "", 3, over), report("b", "b", 3, well)},
		{report("a", "b", 3, over), report("b", "b", 3, hung)},
		{report("a", "b", 3, back), report("b", "b", 3, hung)},
	} {
		a.Observe(step[0], at(int64(second)))
		b.Observe(step[1], at(int64(second)))
	}
	var got []string
	for _, i := range mergeHistory([]*api.NodeStores{{History: a.Incidents()}, {History: b.Incidents()}}) {
		got = append(got, fmt.Sprint(i.At.Unix(), " ", i.Kind, " ", i.Node))
	}
	if diff := cmp.Diff([]string{"5 failback a", "4 stall b", "3 election b", "2 failover a", "1 election a"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestHistoryIsBounded(t *testing.T) {
	var h History
	for term := range uint64(100) {
		h.Observe(report("a", "a", term, api.Failover{}), time.Unix(int64(term), 0))
	}
	if all := h.Incidents(); len(all) != maxHistory || all[maxHistory-1].At.Unix() != 99 {
		t.Errorf("%v", all)
	}
}
