// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// converged returns the observation of a cluster that matches d, and runs the binary with the sum "old".
func converged(t *testing.T, d spec.Cluster) Observation {
	t.Helper()
	seen := Observation{Machines: clustertest.Machines(d), Nodes: observe.Nodes{}, Pending: observe.Pending{}, Platform: platform.Pending{}}
	for _, name := range d.Names() {
		st := agentapi.Status{Agent: clustertest.CurrentAgent(), Spec: clustertest.Specs(d)[name], Engine: agentapi.Engine{State: agentapi.EngineRunning}}
		if !d.Nodes[name].Client {
			st = clustertest.ConvergedStatus(t, d, name)
			st.Stores[0].ID = "store-" + name
		}
		st.Agent.SHA256 = "old"
		seen.Nodes[name] = observe.Node{Name: name, Status: st}
	}
	return seen
}

func (o Observation) change(name string, change func(*agentapi.Status)) {
	n := o.Nodes[name]
	change(&n.Status)
	o.Nodes[name] = n
}

func (o Observation) silence(name string) {
	o.Nodes[name] = observe.Node{Name: name, Err: problem.ErrAgentUnreachable}
}

func TestFor(t *testing.T) {
	const (
		reconnect = "reconnect to its agent or start it, and restart the engine if it is out of date or hung"
		raise     = "allow new formats in the partition default, if all engines support them (cannot be undone)"
		rate      = "limits.request_limits.read_rate: (nothing) → 5"
		noCache   = "raft_logstore.disable_log_cache: false → true"
	)
	withoutCache := func(d *spec.Cluster) {
		clustertest.SetNode(d, "a", func(n *spec.Node) { n.LogStore.DisableLogCache = true })
	}
	onlyA := func(d *spec.Cluster) { delete(d.Nodes, "b"); delete(d.Nodes, "c") }
	withRate := func(d *spec.Cluster) { d.Options.Limits.RequestLimits.ReadRate = 5 }
	for name, tc := range map[string]struct {
		ssh      bool
		both     func(*spec.Cluster) // changes the old and the new configuration
		change   func(*spec.Cluster)
		seen     func(Observation)
		baseline func(*Baseline)
		want     []string
	}{
		"nothing": {want: []string{}},
		"one node joins and one leaves": {
			change: func(d *spec.Cluster) { d.Nodes["d"] = d.Nodes["a"]; delete(d.Nodes, "c") },
			want: []string{"node d: create, with the log in wal", "node d: join the cluster, copy its data, and vote",
				"node c: leave the cluster, and delete the disks, once the new servers have joined (cannot be undone)"},
		},
		"an upgrade resumes with a restart": {
			seen: func(o Observation) {
				o.change("c", func(st *agentapi.Status) {
					st.Engine.RestartRequired = []agentapi.Change{{Attribute: "binary", From: "0.9.0", To: "1.0.0", Restart: true}}
				})
			},
			want: []string{"node c: restart engine (binary: 0.9.0 → 1.0.0)", raise}},
		"an upgrade resumes with a node that is down": {
			seen:     func(o Observation) { o.silence("c") },
			baseline: func(b *Baseline) { b.Applied.Sum = "older" },
			want:     []string{"node c: " + reconnect, raise}},
		"a client joins": {change: withClient, want: []string{"node d: create, as a client", "node d: join the cluster as a client"}},
		"a client restarts last": {
			both:   func(d *spec.Cluster) { onlyA(d); d.Nodes["0"] = spec.Node{Client: true} },
			change: func(d *spec.Cluster) { d.HTTPHosts = []string{"kv"} },
			want: []string{"node a: spec: http_hosts: (nothing) → kv", "node 0: spec: http_hosts: (nothing) → kv",
				"node a: restart engine (http_hosts: (nothing) → kv)", "node 0: restart engine (http_hosts: (nothing) → kv)"},
		},
		"a restart, a conversion and a setting": {
			change: func(d *spec.Cluster) {
				withoutCache(d)
				clustertest.SetNode(d, "b", func(n *spec.Node) { n.LogStore.Backend = "boltdb" })
				d.Settings = map[string]string{settings.MaxSyncDuration: "30s"}
			},
			want: []string{"node a: spec: " + noCache, "node b: spec: raft_logstore.backend: wal → boltdb",
				"node a: restart engine (" + noCache + ")", "node b: convert its log from wal to boltdb (a restart of the engine)",
				"setting storage.max_sync_duration: its default → 30s"},
		},
		"an interrupted apply has sent the spec": {
			change: withoutCache,
			seen: func(o Observation) {
				o.change("a", func(st *agentapi.Status) {
					st.Spec.RaftLogStore.DisableLogCache = true
					st.Engine.RestartRequired = []agentapi.Change{{Attribute: "raft_logstore.disable_log_cache", From: "false", To: "true", Restart: true}}
				})
			},
			want: []string{"node a: restart engine (" + noCache + ")"},
		},
		"an interrupted apply has restarted the engine": {
			change: withoutCache,
			seen: func(o Observation) {
				o.change("a", func(st *agentapi.Status) { st.Spec.RaftLogStore.DisableLogCache = true })
			},
			want: []string{},
		},
		"drift that the engine never loaded": {
			seen: func(o Observation) {
				o.change("a", func(st *agentapi.Status) {
					st.Spec.RaftLogStore.DisableLogCache = true
					st.Engine.RestartRequired = []agentapi.Change{{Attribute: "raft_logstore.disable_log_cache", From: "false", To: "true", Restart: true}}
				})
			},
			want: []string{"node a: spec: raft_logstore.disable_log_cache: true → false"},
		},
		"drift of an attribute that changes": {
			both:   onlyA,
			change: func(d *spec.Cluster) { d.Log.Level = "warn" },
			seen:   func(o Observation) { o.change("a", func(st *agentapi.Status) { st.Spec.Log.Level = "debug" }) },
			want:   []string{"node a: spec: log.level: debug → warn"},
		},
		"a rate for an engine that is older than its agent": {
			both:   onlyA,
			change: withRate,
			seen: func(o Observation) {
				o.change("a", func(st *agentapi.Status) {
					st.Engine.RestartRequired = []agentapi.Change{{Attribute: reasonBinary, From: "0.6.0", To: "1.0.0", Restart: true}}
				})
			},
			want: []string{"node a: spec: " + rate, "node a: restart engine (binary: 0.6.0 → 1.0.0)", raise},
		},
		"an option that is reloaded": {
			both:   onlyA,
			change: func(d *spec.Cluster) { d.Options.NodeMeta = map[string]string{"rack": "1"} },
			want:   []string{"node a: spec: node_meta.rack: (nothing) → (a value)"},
		},
		"another binary": {
			both:     onlyA,
			baseline: func(b *Baseline) { b.Binary = "new" },
			want:     []string{"node a: program: 1.0.0 → another build (sha256 new)", "node a: restart engine (its new binary)", raise},
		},
		"another binary that keeps the level": {
			both:     func(d *spec.Cluster) { onlyA(d); d.KeepLevel = true },
			baseline: func(b *Baseline) { b.Binary = "new" },
			want:     []string{"node a: program: 1.0.0 → another build (sha256 new)", "node a: restart engine (its new binary)"},
		},
		"an upgrade was interrupted before its last step": {baseline: func(b *Baseline) { b.LevelRaised = false }, want: []string{raise}},
		"backups to a directory change the unit": {
			ssh: true, both: func(d *spec.Cluster) { onlyA(d); d.Backup = &options.Backup{Destination: "gs://bucket"} },
			change: func(d *spec.Cluster) { d.Backup.Destination = "file:///mnt/backups" },
			want:   []string{"node a: spec: backup.destination differs", "node a: restart engine (its systemd unit changes)"},
		},
		"backups to another bucket": {
			ssh: true, both: func(d *spec.Cluster) { onlyA(d); d.Backup = &options.Backup{Destination: "gs://bucket"} },
			change: func(d *spec.Cluster) { d.Backup.Destination = "gs://other" },
			want:   []string{"node a: spec: backup.destination differs"},
		},
		"an edited unit": {
			ssh: true,
			seen: func(o Observation) {
				o.Pending["b"] = agentapi.Pending{Operations: []agentapi.Operation{{Part: agentapi.PartServices, Text: "write the unit", Restart: true}}}
			},
			want: []string{"node b: services: write the unit", "node b: restart engine (its systemd unit changes)"},
		},
		"a server moves": {
			ssh: true, both: onlyA,
			change: func(d *spec.Cluster) { d.Location.Machines["a"] = spec.Machine{Address: "10.0.0.9"} },
			want: []string{"node a: spec: bind_address: 127.0.9.1 → 10.0.0.9", "node a: spec: servers.a.address: 127.0.9.1:8300 → 10.0.0.9:8300",
				"node a: restart engine (bind_address: 127.0.9.1 → 10.0.0.9; servers.a.address: 127.0.9.1:8300 → 10.0.0.9:8300)"},
		},
		"an agent and an engine are down": {
			seen: func(o Observation) {
				o.silence("a")
				o.change("b", func(st *agentapi.Status) { st.Engine.State = agentapi.EngineStopped })
			},
			want: []string{"node a: " + reconnect, "node b: start engine"},
		},
		"a deleted machine needs no restart": {
			ssh: true, change: withoutCache,
			seen: func(o Observation) {
				o.silence("a")
				delete(o.Machines, "a")
				o.Platform["a"] = []platform.Step{{Text: "create machine orders-a", Impact: platform.Creates}}
			},
			want: []string{"node a: gce: create machine orders-a", "node a: spec: " + noCache},
		},
		"a machine is stopped and a disk grows": {
			ssh: true,
			seen: func(o Observation) {
				o.Platform["b"] = []platform.Step{{Text: "grow disk", Irreversible: true}, {Text: "stop machine", Impact: platform.Stops}, {Text: "start machine", Impact: platform.Stops}}
			},
			want: []string{"node b: gce: grow disk (cannot be undone)", "node b: gce: stop machine; start machine"},
		},
		"an unmounted side disk": {
			seen: func(o Observation) {
				m := o.Machines["c"]
				m.SideDisk.Device = ""
				o.Machines["c"] = m
			},
			want: []string{"node c: mount side_disk again, and restart the engine if its device changes"},
		},
		"replace_store": {
			change: func(d *spec.Cluster) {
				clustertest.SetNode(d, "a", func(n *spec.Node) { n.ReplaceStore = "store-a" })
				clustertest.SetNode(d, "b", func(n *spec.Node) { n.ReplaceStore = "mistyped" })
			},
			want: []string{"node a: replace its damaged store with an empty one, and rejoin the cluster (cannot be undone)"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			configure := func(changes ...func(*spec.Cluster)) spec.Cluster {
				d := clustertest.ThreeNodes()
				if tc.ssh {
					d = clustertest.OnMachines()
				}
				for _, change := range changes {
					if change != nil {
						change(&d)
					}
				}
				return d
			}
			old, want := configure(tc.both), configure(tc.both, tc.change)
			b := Baseline{Binary: "old", LevelRaised: true}.Next("an id", old, converged(t, old))
			seen := converged(t, old)
			if tc.seen != nil {
				tc.seen(seen)
			}
			b = b.Next("an id", old, seen)
			if tc.baseline != nil {
				tc.baseline(&b)
			}
			ops := For("an id", old, want, stored(t, b))
			if diff := cmp.Diff(tc.want, ops.Lines()); diff != "" {
				t.Error(diff)
			}
			for _, o := range ops {
				if _, ok := stages[o.Kind]; !ok {
					t.Errorf("the kind %q has no stage", o.Kind)
				}
			}
			if more := ops.Exceeding(ops); len(more) > 0 {
				t.Errorf("the plan does not allow its own steps %v", more)
			}
		})
	}
}

// stored returns b after a round trip through Terraform's private state.
func stored(t *testing.T, b Baseline) (loaded Baseline) {
	t.Helper()
	data, err := json.Marshal(b)
	if err == nil {
		err = json.Unmarshal(data, &loaded)
	}
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}
