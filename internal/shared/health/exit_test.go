// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestExits(t *testing.T) {
	// want has the results when the others need the server, have just recovered, and serve.
	never, onceSettled, onceServing, always := [3]bool{}, [3]bool{2: true}, [3]bool{false, true, true}, [3]bool{true, true, true}
	for name, tc := range map[string]struct {
		stall               Stall
		ifBlocked, ifQuorum [3]bool
	}{
		"a working side disk":                {Stall{Bridged: true}, never, onceSettled},
		"no working side disk":               {Stall{}, onceSettled, onceSettled},
		"an unreadable log":                  {Stall{Damaged: true}, onceServing, onceServing},
		"an unreadable log, and a side disk": {Stall{Damaged: true, Bridged: true}, onceServing, onceServing},
		"a corrupt log, and a side disk":     {Stall{Damaged: true, NeedsRestart: true, Bridged: true}, onceServing, onceServing},
		"a corrupt log":                      {Stall{Damaged: true, NeedsRestart: true}, always, always},
		"a backlog that fits on no disk":     {Stall{NeedsRestart: true}, always, always},
	} {
		for setting, want := range map[string][3]bool{settings.ExitIfBlocked: tc.ifBlocked, settings.ExitIfQuorum: tc.ifQuorum, settings.ExitAlways: always} {
			for _, others := range []Others{OthersNeedIt, OthersJustRecovered, OthersServe} {
				s := tc.stall
				s.Setting = setting
				s.Others = others
				if s.Exits() != want[others] {
					t.Errorf("%s: %+v exits: %t", name, s, s.Exits())
				}
			}
		}
	}
}

// The properties hold for every combination of facts, also with a value of the setting that only a later release knows.
func TestExitProperties(t *testing.T) {
	var all []Stall
	for _, setting := range []string{settings.ExitIfBlocked, settings.ExitIfQuorum, settings.ExitAlways, "unknown"} {
		for bits := range 8 {
			for others := range OthersServe + 1 {
				all = append(all, Stall{Setting: setting, Bridged: bits&1 != 0, Damaged: bits&2 != 0, NeedsRestart: bits&4 != 0, Others: others})
			}
		}
	}
	for _, s := range all {
		with := func(change func(*Stall)) bool {
			changed := s
			change(&changed)
			return changed.Exits()
		}
		always, stuck := s.Setting == settings.ExitAlways, s.NeedsRestart && !s.Bridged
		for property, broken := range map[string]bool{
			"always exits": always && !s.Exits(),
			"a server that is needed waits for its disk":    !always && !stuck && s.Others == OthersNeedIt && s.Exits(),
			"no server waits in vain":                       stuck && !s.Exits(),
			"a blocked server makes way for healthy ones":   !s.Bridged && s.Others == OthersServe && !s.Exits(),
			"a side disk causes no exit":                    !s.Exits() && with(func(s *Stall) { s.Bridged = true }),
			"a failure of the others causes no exit":        !s.Exits() && with(func(s *Stall) { s.Others = max(s.Others-1, OthersNeedIt) }),
			"if-blocked exits no sooner than another value": !s.Exits() && with(func(s *Stall) { s.Setting = settings.ExitIfBlocked }),
			"a survey is skipped only if it does not count": !s.DependsOnOthers() && s.Exits() != with(func(s *Stall) { s.Others = OthersNeedIt }),
		} {
			if broken {
				t.Errorf("%+v breaks the property that %s", s, property)
			}
		}
	}
}

func TestDispensable(t *testing.T) {
	type reports = map[string]*api.NodeStores
	type voters = map[string][]string
	second := func(r reports) *api.Store { return &r["b"].Stores[1] }
	const onSide = "one is on its side disk" // the only case in which it matters whether this server is bridged
	for name, tc := range map[string]struct {
		change func(r reports, v voters)
		want   bool
	}{
		"one is blocked on its side disk": {func(r reports, _ voters) {
			second(r).Failover.Active = api.Secondary
			second(r).Condition = api.Condition{State: api.StoreStalled, Blocked: true}
		}, false},
		"one has just had failover turned off": {func(r reports, _ voters) {
			second(r).Failover = api.Failover{Active: api.Secondary, Off: "the threshold is too high"}
		}, false},
		"one is idle on a stalled side disk": {func(r reports, _ voters) {
			second(r).Failover = api.Failover{Active: api.Secondary, Sides: []api.Side{{Armed: true}}}
		}, false},
		"the others are healthy":    {func(reports, voters) {}, true},
		"one does not respond":      {func(r reports, _ voters) { delete(r, "b") }, false},
		onSide:                      {func(r reports, _ voters) { second(r).Failover.Active = api.Secondary }, false},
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
			for _, report := range r {
				judgeStores(report)
			}
			if got := Dispensable(r["a"], true, v, r); got != tc.want {
				t.Errorf("a bridged server: got %t", got)
			}
			if got := Dispensable(r["a"], false, v, r); got != (tc.want || name == onSide) {
				t.Errorf("a blocked server: got %t", got)
			}
		})
	}
}
