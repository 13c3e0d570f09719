// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestDispensable(t *testing.T) {
	type reports = map[string]*api.NodeStores
	type voters = map[string][]string
	second := func(r reports) *api.Store { return &r["b"].Stores[1] }
	for name, tc := range map[string]struct {
		change func(r reports, v voters)
		want   bool
	}{
		"the others are healthy":    {func(reports, voters) {}, true},
		"one does not respond":      {func(r reports, _ voters) { delete(r, "b") }, false},
		"one is on its side disk":   {func(r reports, _ voters) { second(r).Failover.Active = api.Secondary }, false},
		"one has begun to stall":    {func(r reports, _ voters) { second(r).Failover.HungNS = int64(SlowCall + time.Millisecond) }, false},
		"one is short of space":     {func(r reports, _ voters) { second(r).Condition.State = api.StoreShortOfSpace }, false},
		"one is damaged":            {func(r reports, _ voters) { second(r).Condition.State = api.StoreDamaged }, false},
		"one has a failing disk":    {func(r reports, _ voters) { second(r).Failover.PrimaryError = "EIO" }, false},
		"one knows no leader":       {func(r reports, _ voters) { second(r).Partitions[0].Leader = "" }, false},
		"one has lost its leader":   {func(r reports, _ voters) { second(r).Partitions[0].LastContactMS = 6000 }, false},
		"one has failed":            {func(r reports, _ voters) { second(r).Partitions[0].Error = "diverged" }, false},
		"one lags":                  {func(r reports, _ voters) { second(r).Partitions[0].LastIndex = 100 }, false},
		"one lacks a partition":     {func(r reports, _ voters) { second(r).Partitions = nil }, false},
		"one does not vote":         {func(_ reports, v voters) { v["p1"] = []string{"a", "c"} }, false},
		"the only voter":            {func(_ reports, v voters) { v["p1"] = []string{"a"} }, false},
		"the voters are not known":  {func(_ reports, v voters) { delete(v, "p1") }, false},
		"this server does not vote": {func(_ reports, v voters) { v["p1"] = []string{"b"} }, true},
		"three of five are healthy": {func(_ reports, v voters) { v["p1"] = []string{"a", "b", "c", "d", "absent"} }, true},
		"two of four are healthy":   {func(_ reports, v voters) { v["p1"] = []string{"a", "b", "c", "absent"} }, false},
	} {
		t.Run(name, func(t *testing.T) {
			r, v := reports{}, voters{}
			for _, node := range []string{"a", "b", "c", "d"} {
				r[node] = &api.NodeStores{Node: node}
				for _, partition := range []string{"default", "p1"} {
					v[partition] = []string{"a", "b", "c"}
					r[node].Stores = append(r[node].Stores, api.Store{
						Partitions: []api.Partition{{Name: partition, Leader: "c", CommitIndex: 1000, LastIndex: 1000}},
					})
				}
			}
			tc.change(r, v)
			if got := Dispensable(r["a"], v, r); got != tc.want {
				t.Errorf("got %t, want %t", got, tc.want)
			}
		})
	}
}
