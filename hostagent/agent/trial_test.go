// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
)

func TestDoubt(t *testing.T) {
	with := func(p api.Partition) agentapi.Engine {
		return agentapi.Engine{State: agentapi.EngineRunning, Stores: &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{p}}}}}
	}
	failed := agentapi.Engine{State: agentapi.EngineFailed, LastExit: "exit status 1"}
	for _, tc := range []struct {
		name string
		e    agentapi.Engine
		s    supervise.State
		why  string
		over bool
	}{
		{"healthy", with(api.Partition{Leader: "a", AppliedIndex: 10, CommitIndex: 20}), supervise.State{}, "", false},
		{"no leader", with(api.Partition{Name: "p2"}), supervise.State{}, "it has no leader for the partition p2", false},
		{"far behind", with(api.Partition{Name: "default", Leader: "a", CommitIndex: 1000}), supervise.State{}, "it is 1000 entries behind in the partition default", false},
		{"not a member", with(api.Partition{Leader: "a", Waiting: "it joins"}), supervise.State{}, "it joins", false},
		{"broken", with(api.Partition{Leader: "a", Error: "its log is gone"}), supervise.State{}, "its log is gone", false},
		{"quarantined", with(api.Partition{Error: "quarantined", StateHash: &api.StateHash{Quarantined: true}}), supervise.State{}, "", false},
		{"it starts", agentapi.Engine{State: agentapi.EngineStarting}, supervise.State{}, "it does not respond", false},
		{"it exited", failed, supervise.State{Failures: 1}, "exit status 1", true},
		{"it was not started", failed, supervise.State{Failures: 1, Err: errors.New("permission denied")}, "permission denied", true},
		{"the node is not ready for it", failed, supervise.State{}, "", false},
		{"an operator stopped it by hand", failed, supervise.State{Failures: 1, Idle: true}, "", false},
		{"an operator stopped it", agentapi.Engine{State: agentapi.EngineStopped}, supervise.State{}, "", false},
	} {
		if why, over := unhealthyReason(tc.e, tc.s); why != tc.why || over != tc.over {
			t.Errorf("%s: %q, %t", tc.name, why, over)
		}
	}
}

// TestTrialClock checks that time spent loading data does not count, up to the limit for that amount of data.
func TestTrialClock(t *testing.T) {
	for name, tc := range map[string]struct {
		data             []int64       // seconds that each store may take
		starts, replayed time.Duration // when each phase ends; afterwards the engine has no leader
		want             time.Duration
	}{
		"no data, and no response":    {starts: time.Hour, want: 3 * time.Minute},
		"much data, read immediately": {data: []int64{1200}, want: 3 * time.Minute},
		"a long start":                {data: []int64{1200}, starts: 10 * time.Minute, want: 13 * time.Minute},
		"a long log":                  {data: []int64{1200}, starts: time.Minute, replayed: 5 * time.Minute, want: 8 * time.Minute},
		"two stores, and no response": {data: []int64{1200, 60}, starts: time.Hour, want: 24 * time.Minute},
	} {
		at := func(d time.Duration) (st agentapi.Status) {
			for _, s := range tc.data {
				st.Stores = append(st.Stores, agentapi.StoreStatus{ReadSeconds: s})
			}
			switch st.Engine.State = agentapi.EngineRunning; {
			case d <= tc.starts:
				st.Engine.State = agentapi.EngineStarting
			case d <= tc.replayed:
				st.Engine.Stores = &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{{CommitIndex: 1000}}}}}
			}
			return st
		}
		var clock trialClock
		var had time.Duration
		began := time.Now()
		for d := had; d < time.Hour && !clock.late(began, began.Add(d), at(d)); d += time.Second {
			had = d
		}
		if had != tc.want {
			t.Errorf("%s: it had %v, want %v", name, had, tc.want)
		}
	}
}
