// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"io"
	"slices"
	"testing"

	compat "github.com/hashicorp/go-metrics/compat"
	"github.com/hashicorp/memberlist"
	"github.com/hashicorp/raft"
	"github.com/hashicorp/serf/serf"
)

// Without receiveFromLibraries, all three metrics are missing.
func TestLibrariesReportToProcess(t *testing.T) {
	sink := Process()

	rc := raft.DefaultConfig()
	rc.LocalID, rc.LogOutput = "a", io.Discard
	store := raft.NewInmemStore()
	_, transport := raft.NewInmemTransport("a")
	r, err := raft.NewRaft(rc, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Shutdown().Error(); err != nil {
		t.Fatal(err)
	}
	if err := r.Barrier(0).Error(); err == nil {
		t.Fatal("a stopped server passed a barrier")
	}

	sc := serf.DefaultConfig()
	sc.NodeName, sc.LogOutput, sc.MemberlistConfig.LogOutput = "a", io.Discard, io.Discard
	sc.MemberlistConfig.Transport = new(memberlist.MockNetwork).NewTransport("a")
	s, err := serf.Create(sc)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Shutdown(); err != nil {
		t.Fatal(err)
	}

	for _, name := range []string{"raft.barrier", "serf.member.join", "memberlist.msg.alive"} {
		if !slices.ContainsFunc(sink.all(), func(m *Series) bool { return m.name == name }) {
			t.Errorf("the sink of the process lacks %s", name)
		}
	}
}

func TestLabelsOfLibraries(t *testing.T) {
	s := New()
	key, labels := []string{"raft", "replication", "heartbeat"}, []compat.Label{{Name: "peer_id", Value: "b"}}
	var sink compat.MetricSink = librarySink{s}
	allocations := testing.AllocsPerRun(10, func() {
		sink.SetGaugeWithLabels(key, 1, labels)
		sink.IncrCounterWithLabels(key, 1, labels)
		sink.AddSampleWithLabels(key, 1, labels)
	})
	if allocations != 0 {
		t.Errorf("measuring allocates %v times", allocations)
	}
	all := s.all()
	if len(all) != 3 {
		t.Fatalf("got %d series, want one of each kind", len(all))
	}
	for _, m := range all {
		if m.name != "raft.replication.heartbeat" || !slices.Equal(m.labels, []Label{{Name: "peer_id", Value: "b"}}) {
			t.Errorf("got the series %s %v", m.name, m.labels)
		}
	}
}
