// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package clustertest provides test fixtures: cluster specs, their machines, and an in-memory platform with fake
// agents.
package clustertest

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// ThreeNodes returns a local three-node cluster with default settings.
func ThreeNodes() spec.Cluster {
	node := spec.Node{Voter: true, LogStore: (&agentapi.Spec{}).WithDefaults().RaftLogStore, Stores: make([]platform.Device, 1)}
	return spec.Cluster{
		Name: "orders", Location: spec.Location{Directory: "/srv/orders"}, Ports: agentapi.Ports{Server: 8300, HTTP: 8500},
		Nodes:      map[string]spec.Node{"a": node, "b": node, "c": node},
		Stores:     []spec.Store{{SizeGB: 10, FileSystem: spec.Ext4}},
		SideDiskGB: spec.MinSideDiskGB, FailoverMode: options.Disabled, Log: agentapi.Log{Level: "info"}, Settings: map[string]string{},
	}
}

// Specs returns the node specs of d on the machines that [Machines] returns.
func Specs(d spec.Cluster) map[string]*agentapi.Spec { return d.NodeSpecs("an id", Machines(d)) }

// SetNode changes one node of d.
func SetNode(d *spec.Cluster, name string, change func(*spec.Node)) {
	n := d.Nodes[name]
	change(&n)
	d.Nodes[name] = n
}

// SetBackend changes the backend of all nodes.
func SetBackend(d *spec.Cluster, backend string) {
	for name := range d.Nodes {
		SetNode(d, name, func(n *spec.Node) { n.LogStore.Backend = backend })
	}
}

// OnMachines returns [ThreeNodes] on SSH machines.
func OnMachines() spec.Cluster {
	d := ThreeNodes()
	d.Location = spec.Location{Machines: map[string]spec.Machine{}}
	for name, address := range map[string]string{"a": "10.0.0.1", "b": "10.0.0.2", "c": "10.0.0.3"} {
		d.Location.Machines[name] = spec.Machine{User: "ops", Address: address, Port: 22}
	}
	d.TLS, d.Ports.HTTPS = &agentapi.TLS{}, 8501
	return d
}

// WithAgentDisks returns the machines of d as a platform reports them when the agents format and mount the disks.
func WithAgentDisks(d spec.Cluster) map[string]platform.Machine {
	all := Machines(d)
	for name, m := range all {
		for i, s := range m.Stores {
			m.Stores[i].Device, m.Stores[i].Disk = "", &agentapi.Disk{FileSystem: s.FileSystem, Mount: s.Path, MinSizeBytes: s.SizeBytes}
		}
		m.SideDisk.Device, m.SideDisk.Disk = "", &agentapi.Disk{FileSystem: spec.Ext4, Mount: m.SideDisk.Path, MinSizeBytes: m.SideDisk.SizeBytes}
		all[name] = m
	}
	return all
}

// Machines returns the machines that a platform would create for d.
func Machines(d spec.Cluster) map[string]platform.Machine {
	all := map[string]platform.Machine{}
	for i, name := range d.Names() {
		m := platform.Machine{Name: name, Address: "127.0.9." + string(rune('1'+i)),
			SideDisk: platform.Directory{Path: "/n/" + name + "/side", Device: "/dev/side" + name, SizeBytes: d.SideDiskGB * spec.GiB, FileSystem: spec.Ext4}}
		for j, s := range d.Stores {
			path := "/n/" + name + "/data" + string(rune('1'+j))
			m.Stores = append(m.Stores, platform.Directory{Path: path, Device: "/dev" + path, SizeBytes: s.SizeGB * spec.GiB, FileSystem: s.FileSystem})
		}
		all[name] = m
	}
	return all
}

// ConvergedStatus returns the agent status of a node that has converged to d.
func ConvergedStatus(t *testing.T, d spec.Cluster, name string) agentapi.Status {
	t.Helper()
	spec, ok := d.NodeSpec("an id", name, Machines(d))
	if !ok {
		t.Fatalf("there is no spec of %s", name)
	}
	st := agentapi.Status{Node: name, Agent: CurrentAgent(), Spec: spec, Engine: agentapi.Engine{State: agentapi.EngineRunning}}
	for _, s := range spec.Stores {
		st.Stores = append(st.Stores, agentapi.StoreStatus{Path: s.Path, Device: s.Device, SizeBytes: 1, Backend: spec.RaftLogStore.Backend})
	}
	st.Side = &agentapi.StoreStatus{Path: spec.SideDisk.Path, Device: spec.SideDisk.Device, SizeBytes: 1}
	return st
}

// CurrentAgent returns what an agent of this release reports about itself.
func CurrentAgent() agentapi.Agent {
	return agentapi.Agent{Version: "1.0.0", Level: build.Own().Level, Release: build.Current}
}
