// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Each fault has its state, and no combination of faults hides that a store is faulty, blocked or full.
func TestJudgeStore(t *testing.T) {
	faults := []struct {
		state api.StoreState
		apply func(*StoreFacts)
	}{
		{api.StoreWorking, func(f *StoreFacts) { f.Wait = SlowCall }},
		{api.StoreSlow, func(f *StoreFacts) { f.Call = 2 * SlowCall }},
		{api.StoreSlow, func(f *StoreFacts) { f.OnSide, f.KeepsUp = true, true }},
		{api.StoreDamaged, func(f *StoreFacts) { f.DamagedFile = "/data/raft/default/fence" }},
		{api.StoreShortOfSpace, func(f *StoreFacts) { f.Full = true }},
		{api.StoreStalled, func(f *StoreFacts) { f.OnSide, f.KeepsUp = true, false }},
		{api.StoreStalled, func(f *StoreFacts) { f.Call = api.Hanging }},
		{api.StoreStalled, func(f *StoreFacts) { f.Wait = 2 * f.WaitLimit }},
		{api.StoreStalled, func(f *StoreFacts) { f.WriteError = "read-only file system" }},
	}
	for set := 1; set < 1<<len(faults); set++ {
		facts := StoreFacts{Path: "/data", SidePath: "/side", WaitLimit: time.Second}
		present := map[api.StoreState]bool{}
		for i, fault := range faults {
			if set&(1<<i) != 0 {
				fault.apply(&facts)
				present[fault.state] = true
			}
		}
		got := JudgeStore(facts)
		faulty := present[api.StoreDamaged] || present[api.StoreShortOfSpace] || present[api.StoreStalled]
		switch {
		case !present[got.State], Faulty(got) != faulty, present[api.StoreStalled] && got.State != api.StoreStalled:
			t.Errorf("%+v has the state %q", facts, got.State)
		case got.Full != facts.Full, got.Blocked != (facts.Wait > time.Second):
			t.Errorf("%+v hides a fault of %+v", got, facts)
		case (faulty || present[api.StoreSlow]) != (got.Disk == "/data" && got.Reason != ""):
			t.Errorf("%+v does not explain %+v", got, facts)
		}
	}
}

func TestCompactionThatMetDamage(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*StoreFacts)
		want   api.StoreState
	}{
		"the damage is known":        {func(*StoreFacts) {}, api.StoreDamaged},
		"nothing else reports it":    {func(f *StoreFacts) { f.DamagedFile = "" }, api.StoreStalled},
		"the error is of a write":    {func(f *StoreFacts) { f.MetDamage = false }, api.StoreStalled},
		"the disk also hangs":        {func(f *StoreFacts) { f.Call = api.Hanging }, api.StoreStalled},
		"the disk rejects snapshots": {func(f *StoreFacts) { f.Snapshots.WriteError = "read-only file system" }, api.StoreStalled},
	} {
		facts := StoreFacts{WriteError: "compacting: corrupt", MetDamage: true, DamagedFile: "/data/raft/default/wal/1.wal"}
		tc.change(&facts)
		if got := JudgeStore(facts).State; got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
		report := &api.Store{Condition: JudgeStore(facts), Failover: api.Failover{PrimaryError: facts.WriteError}}
		if got := LastingStall(report); got != (tc.want == api.StoreStalled) {
			t.Errorf("%s: LastingStall is %t", name, got)
		}
	}
}

// judgeStores gives the stores of a report that have no condition the one that an engine would report for their logs.
func judgeStores(r *api.NodeStores) {
	for i := range r.Stores {
		if s := &r.Stores[i]; s.Condition.State == "" {
			log := &s.Failover
			s.Condition = JudgeStore(StoreFacts{
				Path: s.Path, Call: time.Duration(log.HungNS), WriteError: log.PrimaryError, OnSide: log.Active == api.Secondary, KeepsUp: log.KeepsUp,
			})
		}
	}
}

func TestDamageNamesItsDisk(t *testing.T) {
	for file, disk := range map[string]string{"/mnt/side/1/default/0.jnl": "/mnt", "/mnt/data/raft/default/fence": "/mnt/data"} {
		if got := JudgeStore(StoreFacts{Path: "/mnt/data", SidePath: "/mnt", DamagedFile: file}); got.State != api.StoreDamaged || got.Disk != disk {
			t.Errorf("%s is damaged: got %+v, want the disk %s", file, got, disk)
		}
	}
}

func TestFailoverBlocksAStopOnlyWhileTheDiskIsBehind(t *testing.T) {
	for name, tc := range map[string]struct {
		facts  StoreFacts
		blocks bool
	}{
		"it keeps up":              {StoreFacts{KeepsUp: true}, false},
		"it is also nearly full":   {StoreFacts{KeepsUp: true, Full: true}, false},
		"a pause may be a hang":    {StoreFacts{KeepsUp: true, Call: lateCall}, true},
		"it has a backlog":         {StoreFacts{Full: true}, true},
		"it has no space to write": {StoreFacts{WriteError: "no space", NoSpace: true}, true},
	} {
		tc.facts.OnSide = true
		log := api.Failover{Active: api.Secondary, KeepsUp: tc.facts.KeepsUp, HungNS: int64(tc.facts.Call)}
		finding := dataDisk(&api.Store{Failover: log, Condition: JudgeStore(tc.facts)}, time.Now())[0]
		finding.Node = "a"
		if got := finding.BlocksStop("a"); got != tc.blocks {
			t.Errorf("%s: blocks a stop: %t, want %t", name, got, tc.blocks)
		}
	}
}

func TestLackOfSpaceExplainsAStall(t *testing.T) {
	for _, facts := range []StoreFacts{
		{OnSide: true, WriteError: "no space left on device", NoSpace: true, Call: time.Minute},
		{OnSide: true, AwaitsSnapshot: true, Full: true},
	} {
		if got := JudgeStore(facts); got.State != api.StoreShortOfSpace {
			t.Errorf("%+v has the state %q", facts, got.State)
		}
	}
}

func TestVerdictSeesSnapshots(t *testing.T) {
	for name, tc := range map[string]struct {
		facts   SnapshotFacts
		state   api.StoreState
		blocked bool
		finding Kind
	}{
		"a long flush":           {SnapshotFacts{Call: 2 * time.Second, Awaited: true}, api.StoreWorking, false, ""},
		"a hang":                 {SnapshotFacts{Call: stallTime}, api.StoreStalled, false, DiskHung},
		"a hang of the leader's": {SnapshotFacts{Call: stallTime, Awaited: true}, api.StoreStalled, true, DiskHung},
		"an error":               {SnapshotFacts{WriteError: "input/output error"}, api.StoreStalled, false, DiskFailed},
		"no inodes":              {SnapshotFacts{WriteError: "no space", NoSpace: true}, api.StoreShortOfSpace, false, DiskFailed},
	} {
		s := api.Store{Path: "/data", Condition: JudgeStore(StoreFacts{Path: "/data", Snapshots: tc.facts})}
		var found Kind
		for _, f := range Disks(&api.NodeStores{Stores: []api.Store{s}}, time.Now()) {
			found += f.Kind
		}
		if c := s.Condition; c.State != tc.state || c.Blocked != tc.blocked || found != tc.finding || CatchingUp(&s) {
			t.Errorf("%s: %+v with the finding %q", name, c, found)
		}
	}
}

func TestServerThatWasCutOffIsNoWitness(t *testing.T) {
	server := func(name string, term uint64, saw ...api.Departure) Node {
		stores := []api.Store{{Partitions: []api.Partition{{Name: "default", Term: term}}}}
		return Node{Name: name, Report: &api.NodeStores{Stores: stores, Departures: saw}}
	}
	for term, want := range map[uint64]int{7: 0, 8: 1} {
		nodes := []Node{{Name: "a"}, server("b", 8), server("c", term, api.Departure{Node: "a", Partition: "default"})}
		if got := departed(&nodes[0], nodes); len(got) != want {
			t.Errorf("with a witness in term %d: %v", term, got)
		}
	}
}
