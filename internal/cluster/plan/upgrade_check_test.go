// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

func TestCheckBinary(t *testing.T) {
	current := agentapi.Agent{Level: build.Own().Level, Revision: int(build.Own().Revision)}
	type cluster struct {
		agent    agentapi.Agent
		silent   int    // agents that do not respond
		stopped  bool   // all engines
		recorded uint64 // in the stores
		level    api.Level
		lineage  string
	}
	formats := func(c cluster) Formats {
		f := Formats{Nodes: observe.Nodes{}, Levels: map[string]api.Level{observe.DefaultPartition: c.level}}
		s := &agentapi.Spec{Servers: []agentapi.Server{{Name: "a", Voter: true}, {Name: "b", Voter: true}, {Name: "c", Voter: true}}}
		for i, server := range s.Servers {
			n := observe.Node{Name: server.Name, Status: agentapi.Status{Agent: c.agent, Spec: s, Stores: []agentapi.StoreStatus{{Level: c.recorded}}}}
			if !c.stopped {
				n.Status.Engine.Stores = &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{{Name: observe.DefaultPartition, Lineage: c.lineage}}}}}
			}
			if i < c.silent {
				n = observe.Node{Name: server.Name, Err: agentapi.ErrUnreachable}
			}
			f.Nodes[server.Name] = n
		}
		return f
	}
	withClient := map[string]spec.Node{"a": {}, "web": {Client: true}}
	for name, tc := range map[string]struct {
		binary  build.Support
		cluster cluster
		want    spec.Cluster
		err     error
	}{
		"an upgrade of stopped engines":      {binary: build.Own(), cluster: cluster{agent: agentapi.Agent{AcceptsOptions: true}, stopped: true}},
		"this version while nobody responds": {binary: build.Own(), cluster: cluster{silent: 3}},
		"an upgrade between old releases":    {binary: build.Release011, cluster: cluster{stopped: true}},
		"a later version raised the level":   {binary: build.Own(), cluster: cluster{agent: agentapi.Agent{Level: 99}, level: api.Level{Level: 99}}, err: ErrBinaryTooOld},

		"a rollback before the raise":   {binary: build.Release020, cluster: cluster{agent: current, level: api.Level{Level: 7}, lineage: "x"}},
		"a rollback after the raise":    {binary: build.Release020, cluster: cluster{agent: current, level: api.Level{Level: 8}}, err: ErrBinaryTooOld},
		"stopped before the raise":      {binary: build.Release020, cluster: cluster{agent: current, stopped: true, silent: 1, recorded: 7}},
		"stopped after the raise":       {binary: build.Release020, cluster: cluster{agent: current, stopped: true, silent: 2, recorded: 8}, err: ErrBinaryTooOld},
		"a minority may have missed it": {binary: build.Release020, cluster: cluster{agent: current, stopped: true, silent: 2, recorded: 7}, err: ErrLevelUnknown},
		"nothing is recorded":           {binary: build.Release020, cluster: cluster{agent: current, stopped: true}, err: ErrLevelUnknown},
		"nobody responds":               {binary: build.Release020, cluster: cluster{silent: 3}, err: ErrLevelUnknown},
		"no quorum, an engine is old":   {binary: build.Release020, cluster: cluster{agent: current, level: api.Level{Servers: map[string]uint64{"a": 7, "b": 0}}}},
		"no quorum, engines are new":    {binary: build.Release020, cluster: cluster{agent: current, level: api.Level{Servers: map[string]uint64{"a": 9, "b": 0}}}, err: ErrLevelUnknown},

		"no lineage":         {binary: build.Release011, cluster: cluster{agent: current, level: api.Level{Level: 5}}},
		"a lineage":          {binary: build.Release011, cluster: cluster{agent: current, level: api.Level{Level: 5}, lineage: "x"}, err: ErrBinaryTooOld},
		"an unknown lineage": {binary: build.Release011, cluster: cluster{agent: current, stopped: true, recorded: 5}, err: ErrLevelUnknown},

		"client nodes without TLS": {binary: build.Release011, cluster: cluster{agent: current, level: api.Level{Level: 5}}, want: spec.Cluster{Nodes: withClient}},
		"client nodes with the CA": {binary: build.Release011, cluster: cluster{agent: current, level: api.Level{Level: 5}},
			want: spec.Cluster{Nodes: withClient, TLS: &agentapi.TLS{}}, err: ErrBinaryTooOld},
		"encrypted backups": {binary: build.Release011, cluster: cluster{agent: current, level: api.Level{Level: 5}},
			want: spec.Cluster{Backup: &options.Backup{Recipients: "age1"}}, err: ErrBinaryTooOld},
		"a disk that matches by LUN": {binary: build.Release020, cluster: cluster{agent: current, level: api.Level{Level: 7}},
			want: spec.Cluster{Nodes: map[string]spec.Node{"a": {SideDisk: platform.Device{Match: agentapi.DiskMatch{AzureLUN: "0"}}}}}, err: ErrBinaryTooOld},
		"a gossip key": {binary: build.Release011, cluster: cluster{agent: current, level: api.Level{Level: 5}},
			want: spec.Cluster{Options: agentapi.Options{GossipKeyVersion: "1"}}, err: ErrBinaryTooOld},
	} {
		var got error
		if p := CheckBinary(tc.binary, tc.want, formats(tc.cluster)); p != nil {
			got = p.Err
		}
		if !errors.Is(got, tc.err) {
			t.Errorf("%s: got %v, want %v", name, got, tc.err)
		}
	}
}

func TestOptionsRequireTheirRevision(t *testing.T) {
	for name, tc := range map[string]struct {
		options agentapi.Options
		since   build.Revision
	}{
		"a default":               {agentapi.Options{CheckUpdateInterval: "5m"}, build.RevisionFirst},
		"a list":                  {agentapi.Options{LogSinks: []agentapi.LogSink{{Name: "a", Type: "file"}}}, build.RevisionLineage},
		"a map":                   {agentapi.Options{HTTPConfig: agentapi.HTTPConfig{ResponseHeaders: map[string]string{"A": "b"}}}, build.RevisionObservers},
		"a key":                   {agentapi.Options{TLSMinVersion: "TLSv1_2"}, build.RevisionObservers},
		"a key in an older block": {agentapi.Options{Telemetry: agentapi.Telemetry{StatsdAddress: "h:1"}}, build.RevisionTokens},
	} {
		for revision := build.RevisionFirst; revision <= build.Own().Revision; revision++ {
			refusal := CheckConfiguration(build.Support{Revision: revision}, spec.Cluster{Options: tc.options})
			if (refusal != nil) != (revision < tc.since) {
				t.Errorf("%s with revision %d: got %v", name, revision, refusal)
			}
		}
	}
}
