// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"errors"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func TestCheckBinary(t *testing.T) {
	const floor = formatlevel.Floor
	later := agentapi.Agent{Level: floor + 1, Release: build.Current + 1}
	own := build.Support{Level: floor, Release: build.Current}
	type cluster struct {
		agent    agentapi.Agent
		silent   int    // agents that do not respond
		stopped  bool   // all engines
		recorded uint64 // in the stores
		level    api.Level
	}
	formats := func(c cluster) Formats {
		f := Formats{Nodes: observe.Nodes{}, Levels: map[string]api.Level{health.DefaultPartition: c.level}}
		s := &agentapi.Spec{Servers: []agentapi.Server{{Name: "a", Voter: true}, {Name: "b", Voter: true}, {Name: "c", Voter: true}}}
		for i, server := range s.Servers {
			n := observe.Node{Name: server.Name, Status: agentapi.Status{Agent: c.agent, Spec: s, Stores: []agentapi.StoreStatus{{Level: c.recorded}}}}
			if !c.stopped {
				n.Status.Engine.Stores = &api.NodeStores{Stores: []api.Store{{Partitions: []api.Partition{{Name: health.DefaultPartition}}}}}
			}
			if i < c.silent {
				n = observe.Node{Name: server.Name, Err: problem.ErrAgentUnreachable}
			}
			f.Nodes[server.Name] = n
		}
		return f
	}
	for name, tc := range map[string]struct {
		binary  build.Support
		cluster cluster
		err     error
	}{
		"an upgrade of old stopped engines":  {binary: own, cluster: cluster{stopped: true}},
		"this release while nobody responds": {binary: build.Own(), cluster: cluster{silent: 3}},
		"the previous release":               {binary: build.Support{Level: floor, Release: build.Previous}, cluster: cluster{agent: later, level: api.Level{Level: floor}}},
		"an older release":                   {binary: build.Support{Level: floor - 1, Release: build.Previous - 1}, cluster: cluster{level: api.Level{Level: 1}}, err: ErrBinaryTooOld},
		"an undeclared binary":               {cluster: cluster{stopped: true}, err: ErrBinaryTooOld},

		"a rollback before the raise":   {binary: own, cluster: cluster{agent: later, level: api.Level{Level: floor}}},
		"a rollback after the raise":    {binary: own, cluster: cluster{agent: later, level: api.Level{Level: floor + 1}}, err: ErrBinaryTooOld},
		"stopped before the raise":      {binary: own, cluster: cluster{agent: later, stopped: true, silent: 1, recorded: floor}},
		"stopped after the raise":       {binary: own, cluster: cluster{agent: later, stopped: true, silent: 2, recorded: floor + 1}, err: ErrBinaryTooOld},
		"a minority may have missed it": {binary: own, cluster: cluster{agent: later, stopped: true, silent: 2, recorded: floor}, err: ErrLevelUnknown},
		"nothing is recorded":           {binary: own, cluster: cluster{agent: later, stopped: true}, err: ErrLevelUnknown},
		"no quorum, an engine is old":   {binary: own, cluster: cluster{agent: later, level: api.Level{Servers: map[string]uint64{"a": floor, "b": 0}}}},
		"no quorum, engines are new":    {binary: own, cluster: cluster{agent: later, level: api.Level{Servers: map[string]uint64{"a": floor + 1, "b": 0}}}, err: ErrLevelUnknown},
	} {
		var got error
		if p := CheckBinary(tc.binary, spec.Cluster{}, formats(tc.cluster)); p != nil {
			got = p.Err
		}
		if !errors.Is(got, tc.err) {
			t.Errorf("%s: got %v, want %v", name, got, tc.err)
		}
	}
}

func TestUnsupportedOptions(t *testing.T) {
	table := slices.Clone(optionLifecycles())
	for i, o := range table {
		if o.Key == "check_update_interval" {
			table[i].Since = build.Current
		}
	}
	for name, tc := range map[string]struct {
		binary  build.Release
		options options.Options
		want    []string
	}{
		"a new option":         {build.Previous, options.Options{CheckUpdateInterval: "1m"}, []string{"check_update_interval"}},
		"its default":          {build.Previous, options.Options{CheckUpdateInterval: "5m"}, nil},
		"a binary that has it": {build.Current, options.Options{CheckUpdateInterval: "1m"}, nil},
		"a released option":    {build.Previous, options.Options{TLSMinVersion: "TLSv1_2"}, nil},
	} {
		if got := unsupportedOptions(table, tc.binary, tc.options); !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

func TestUploadsNeedTheirRelease(t *testing.T) {
	for _, s := range []agentapi.Step{
		{File: &agentapi.FileStep{Source: "a"}}, {Shell: &agentapi.ShellStep{Scripts: []string{"a"}}}, {Shell: &agentapi.ShellStep{Interpreter: []string{"/bin/bash"}}},
	} {
		want, previous := spec.Cluster{Provision: []agentapi.Step{s}}, build.Own()
		previous.Release = uploadsSince - 1
		if len(lackedBy(previous, want)) != 1 || CheckSteps(previous, want) == nil || len(lackedBy(build.Own(), want)) != 0 {
			t.Errorf("%+v %+v", s.File, s.Shell)
		}
	}
}
