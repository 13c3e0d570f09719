// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// asKnown returns the state of the nodes of d after a successful apply.
func asKnown(d spec.Cluster) map[string]Known {
	all := map[string]Known{}
	for name, m := range clustertest.Machines(d) {
		s := clustertest.Specs(d)[name]
		all[name] = Known{Running: true, Backend: s.RaftLogStore.Backend, HoldsData: len(m.Stores) > 0}
	}
	return all
}

// down returns a function that marks the named node's engine as not running.
func down(name string) func(map[string]Known) {
	return func(now map[string]Known) {
		n := now[name]
		n.Running = false
		now[name] = n
	}
}

// withClient adds the client node d.
func withClient(d *spec.Cluster) { d.Nodes["d"] = spec.Node{Client: true} }

// TestClients checks that a client can be added or removed regardless of the servers' health, and cannot become a
// server.
func TestClients(t *testing.T) {
	three, four := clustertest.ThreeNodes(), clustertest.ThreeNodes()
	withClient(&four)
	known := asKnown(four)
	down("b")(known)
	if p := Refusals(four, three, known); len(p) > 0 {
		t.Errorf("removing a client while a server is down was refused: %v", p)
	}
	for _, d := range [][2]spec.Cluster{{three, four}, {four, three}} {
		if all := Notices(d[0], d[1], nil, clustertest.Specs(d[1])); len(all) > 0 {
			t.Errorf("unexpected warnings: %v", all)
		}
	}
	server := clustertest.ThreeNodes()
	server.Nodes["d"] = server.Nodes["a"]
	if p := Refusals(four, server, asKnown(four)); len(p) != 1 || p[0].Field != "nodes.d.server" {
		t.Errorf("turning a client into a server: got %v, want one refusal", p)
	}
}

func TestRefusals(t *testing.T) {
	type change struct {
		change func(*spec.Cluster)
		now    func(map[string]Known)
		want   []string // each formatted as "Field: Why"
	}
	for name, tc := range map[string]change{
		"nothing": {change: func(*spec.Cluster) {}},
		"in-place changes": {change: func(d *spec.Cluster) {
			d.Log.Level, d.FailoverMode, d.Binary = "debug", options.SideDisk, "/opt/holdfast"
			d.ServerRules.LeaveOnTerminate = true
			d.Settings = map[string]string{settings.MaxSyncDuration: "30s"}
			d.Stores[0].Attrs = []string{"ssd"}
			clustertest.SetNode(d, "a", func(n *spec.Node) { n.LogStore.DisableLogCache = true })
		}},
		"name":                                {change: func(d *spec.Cluster) { d.Name = "other" }, want: []string{`name: name: "orders" → "other": every store records the cluster's name`}},
		"directory":                           {change: func(d *spec.Cluster) { d.Location.Directory = "/srv/other" }, want: []string{`local.directory: local.directory: "/srv/orders" → "/srv/other": it contains the disks, which running processes use`}},
		"ports":                               {change: func(d *spec.Cluster) { d.Ports = agentapi.Ports{Server: 1, HTTP: 2} }, want: []string{`ports.server: ports.server: "8300" → "1": the servers identify each other by it`, `ports.http: ports.http: "8500" → "2": clients and endpoints depend on it`}},
		"side disk":                           {change: func(d *spec.Cluster) { d.SideDiskGB = 26 }, want: []string{`side_disk.size_gb: side_disk.size_gb: "25" → "26": disks cannot be resized yet`}},
		"a store":                             {change: func(d *spec.Cluster) { d.Stores[0] = spec.Store{SizeGB: 9, FileSystem: spec.XFS} }, want: []string{`stores.0.disk.size_gb: stores.0.disk.size_gb: "10" → "9": disks cannot be resized yet`, `stores.0.filesystem: stores.0.filesystem: "ext4" → "xfs": it would be recreated, and the store's data would be lost`}},
		"more stores":                         {change: func(d *spec.Cluster) { d.Stores = append(d.Stores, d.Stores[0]) }, want: []string{`stores: stores: "1" → "2": stores cannot be added or removed yet`}},
		"replace a node":                      {change: func(d *spec.Cluster) { d.Nodes["d"] = d.Nodes["a"]; delete(d.Nodes, "a") }},
		"add a node":                          {change: func(d *spec.Cluster) { d.Nodes["d"] = d.Nodes["a"] }},
		"remove a node":                       {change: func(d *spec.Cluster) { delete(d.Nodes, "c") }},
		"remove a node that is down":          {change: func(d *spec.Cluster) { delete(d.Nodes, "c") }, now: down("c")},
		"remove a node while another is down": {change: func(d *spec.Cluster) { delete(d.Nodes, "c") }, now: down("b")}, // the apply starts b first
		"add a client while a server is down": {change: withClient, now: down("b")},
		"remove a server and add a client":    {change: func(d *spec.Cluster) { withClient(d); delete(d.Nodes, "c") }},
		"a server becomes a client": {change: func(d *spec.Cluster) { d.Nodes["c"] = spec.Node{Client: true} },
			want: []string{"nodes.c.server: nodes.c.server: true → false: it would lose its vote and its data, which the other servers must agree to first"}},
		"a voter":     {change: func(d *spec.Cluster) { clustertest.SetNode(d, "b", func(n *spec.Node) { n.Voter = false }) }},
		"the backend": {change: func(d *spec.Cluster) { clustertest.SetBackend(d, "boltdb") }},
		"the backend, while a disk hangs": {
			change: func(d *spec.Cluster) { clustertest.SetBackend(d, "boltdb") },
			now:    func(known map[string]Known) { k := known["b"]; k.Stalled = []string{"/srv/data1"}; known["b"] = k },
			want:   []string{"raft_logstore.backend: the data disk of b hangs or fails (/srv/data1): no log can be converted until it recovers"},
		},
		"the backend, while a server is down": {
			change: func(d *spec.Cluster) { clustertest.SetBackend(d, "boltdb") },
			now:    down("c"),
			want:   []string{"raft_logstore.backend: the engine of c is not running, and the log of a, b, c would be converted: no other server may stop"},
		},
		"a server is down while an earlier conversion is pending": {change: func(*spec.Cluster) {}, now: func(now map[string]Known) {
			down("c")(now)
			n := now["a"]
			n.Backend = "boltdb"
			now["a"] = n
		}},
	} {
		t.Run(name, func(t *testing.T) {
			old, want := clustertest.ThreeNodes(), clustertest.ThreeNodes()
			tc.change(&want)
			now := asKnown(old)
			if tc.now != nil {
				tc.now(now)
			}
			var got []string
			for _, p := range Refusals(old, want, now) {
				got = append(got, p.Field+": "+p.Why)
				if p.Next == "" {
					t.Errorf("%s: the refusal has no advice", p.Field)
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestNotices(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*spec.Cluster)
		now    func(observe.Nodes)
		want   []string // substrings of the warnings
	}{
		"nothing": {},
		"in place": {change: func(d *spec.Cluster) {
			d.Log.Level, d.Settings = "debug", map[string]string{settings.MaxSyncDuration: "30s"}
		}},
		"failover to the store's own disk": {
			change: func(d *spec.Cluster) { d.FailoverMode = options.SideDisk },
			now: func(now observe.Nodes) {
				now["b"].Status.Side.Device = now["b"].Status.Stores[0].Device
			},
			want: []string{
				"\n  node b: the store /n/b/data1 and its failover directory /n/b/side are both on device /dev/n/b/data1: a stall would affect both",
			},
		},
		"no engine has ever run": {
			change: func(d *spec.Cluster) { d.FailoverMode = options.SideDisk },
			now: func(now observe.Nodes) {
				for name := range now {
					now[name] = observe.Node{}
				}
			},
		},
		"add two nodes": {change: func(d *spec.Cluster) { d.Nodes["d"], d.Nodes["e"] = d.Nodes["a"], d.Nodes["a"] }},
		"demote a voter": {change: func(d *spec.Cluster) { clustertest.SetNode(d, "b", func(n *spec.Node) { n.Voter = false }) },
			want: []string{"2 voters survive the loss of 0; now it is 1."}},
		"remove a node": {change: func(d *spec.Cluster) { delete(d.Nodes, "c") }, want: []string{"2 voters survive the loss of 0; now it is 1."}},
		"remove two nodes": {change: func(d *spec.Cluster) { delete(d.Nodes, "b"); delete(d.Nodes, "c") },
			want: []string{"1 voter survives the loss of 0; now it is 1."}},
	} {
		t.Run(name, func(t *testing.T) {
			old, want := clustertest.ThreeNodes(), clustertest.ThreeNodes()
			if tc.change != nil {
				tc.change(&want)
			}
			now := observe.Nodes{}
			for _, name := range old.Names() {
				now[name] = observe.Node{Name: name, Status: clustertest.ConvergedStatus(t, old, name)}
			}
			if tc.now != nil {
				tc.now(now)
			}
			got := Notices(old, want, now, clustertest.Specs(want))
			if len(got) != len(tc.want) {
				t.Fatalf("%d warnings: %v", len(got), got)
			}
			for i, part := range tc.want {
				if !strings.Contains(got[i].Why, part) {
					t.Errorf("%q is not in\n%s", part, got[i].Why)
				}
			}
		})
	}
}

// TestRefusalsOnMachines checks that a cluster on existing machines can change its connection settings and minimum disk
// sizes in place.
func TestRefusalsOnMachines(t *testing.T) {
	machine := func(d *spec.Cluster, name string, change func(*spec.Machine)) {
		m := d.Location.Machines[name]
		change(&m)
		d.Location.Machines[name] = m
	}
	for name, tc := range map[string]struct {
		change func(*spec.Cluster)
		want   []string // each formatted as "Field: Why"
	}{
		"nothing": {change: func(*spec.Cluster) {}},
		"in-place changes": {change: func(d *spec.Cluster) {
			machine(d, "a", func(m *spec.Machine) { m.Address, m.ClusterAddress = "a.example.com", "10.0.0.1" })
			machine(d, "b", func(m *spec.Machine) { m.User, m.Port, m.HostKeys = "root", 2222, []string{"SHA256:x"} })
			d.SideDiskGB, d.Stores[0].SizeGB = 100, 5
			clustertest.SetNode(d, "c", func(n *spec.Node) { n.SideDisk.Match.Serial = "S1" })
			d.TLS, d.CARotation = &agentapi.TLS{Hosts: []string{"kv"}, Rotation: "2"}, "2"
			d.Provision = []agentapi.Step{{Name: "tune"}}
		}},
		"another address for one": {change: func(d *spec.Cluster) {
			machine(d, "a", func(m *spec.Machine) { m.Address = "10.0.0.9" })
		}},
		"no certificates": {change: func(d *spec.Cluster) { d.TLS, d.Ports.HTTPS = nil, 0 }, want: []string{
			`ports.https: ports.https: "8501" → "0": clients and endpoints depend on it`,
			`tls: tls: "true" → "false": servers with and without TLS cannot communicate`}},
		"a file system": {change: func(d *spec.Cluster) { d.Stores[0].FileSystem = spec.XFS },
			want: []string{`stores.0.filesystem: stores.0.filesystem: "ext4" → "xfs": it would be recreated, and the store's data would be lost`}},
		"this machine": {change: func(d *spec.Cluster) { *d = clustertest.ThreeNodes() }, want: []string{
			`local.directory: local.directory: "" → "/srv/orders": it contains the disks, which running processes use`,
			`ports.https: ports.https: "8501" → "0": clients and endpoints depend on it`,
			`tls: tls: "true" → "false": servers with and without TLS cannot communicate`}},
	} {
		t.Run(name, func(t *testing.T) {
			old, want := clustertest.OnMachines(), clustertest.OnMachines()
			tc.change(&want)
			var got []string
			for _, p := range Refusals(old, want, nil) {
				got = append(got, p.Field+": "+p.Why)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// A machine without a record of a node that holds data is refused. An unreachable machine and the machine of a node
// that was never created are accepted.
func TestCheckForeignMachines(t *testing.T) {
	d, known := clustertest.OnMachines(), asKnown(clustertest.OnMachines())
	all := clustertest.Machines(d)
	without := func(names ...string) map[string]platform.Machine {
		some := maps.Clone(all)
		for _, name := range names {
			delete(some, name)
		}
		return some
	}
	if p := CheckForeignMachines(d, known, all); p != nil {
		t.Errorf("all machines exist: %v", p)
	}
	p := CheckForeignMachines(d, known, without("b", "c"))
	if p == nil || !strings.Contains(p.Why, "node b: nothing at 10.0.0.2") || !strings.Contains(p.Why, "node c: nothing at 10.0.0.3") {
		t.Errorf("two blank machines: %v", p)
	}
	if p := CheckForeignMachines(d, known, nil); p != nil {
		t.Errorf("no machine was inspected: %v", p)
	}
	delete(known, "c")
	if p := CheckForeignMachines(d, known, without("c")); p != nil {
		t.Errorf("c was never created: %v", p)
	}
	if p := CheckForeignMachines(clustertest.ThreeNodes(), asKnown(clustertest.ThreeNodes()), without("a")); p != nil {
		t.Errorf("local platform: %v", p)
	}
}
