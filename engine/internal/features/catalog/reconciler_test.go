// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

type fakePool struct {
	members []gossip.Member
	reaped  string
}

func (p *fakePool) Members() []gossip.Member { return p.members }
func (p *fakePool) Reaped(name string) bool  { return name == p.reaped }
func (*fakePool) SettleTime() time.Duration  { return 45 * time.Second }

func (*fakePool) ReconnectTimeout() time.Duration { return time.Hour }

// edit publishes a changed copy of the members.
func (p *fakePool) edit(change func([]gossip.Member) []gossip.Member) {
	p.members = change(slices.Clone(p.members))
}

// A cluster applies a reconciler's commands to a state machine.
type cluster struct {
	*reconciler

	t       testing.TB
	state   *kv.StateMachine
	pool    *fakePool
	servers []contract.Member
}

func newCluster(t testing.TB, m *kv.StateMachine, servers []contract.Member) *cluster {
	return &cluster{reconciler: newReconciler("dc1"), t: t, state: m, pool: &fakePool{}, servers: servers}
}

// clusterOf returns a settled cluster with one server, which is the last member, and registered client nodes.
func clusterOf(t testing.TB, clients int) *cluster {
	c := newCluster(t, kv.New(), []contract.Member{{Node: "server", Address: "10.1.0.1:8300", Alive: true}})
	for i := range clients {
		c.pool.members = append(c.pool.members, gossip.Member{
			Name: fmt.Sprintf("Node-%05d", i), Address: "10.0.0.1:8300", Status: gossip.Alive, Tags: map[string]string{"id": fmt.Sprint("id-", i)},
		})
	}
	c.pool.members = append(c.pool.members, gossip.Member{Name: "server", Status: gossip.Alive, Tags: map[string]string{"role": "consul"}})
	c.settle(time.Now())
	c.settle(time.Now()) // it examines its own writes once
	return c
}

func (c *cluster) apply(cmds ...kv.Command) {
	c.t.Helper()
	if _, err := c.state.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
		c.t.Fatal(err)
	}
}

// settle runs one tick and empties the queue.
func (c *cluster) settle(now time.Time) (examined, writes int) {
	c.t.Helper()
	c.observe(c.state.Catalog(), c.servers, c.pool)
	c.tick(now, c.state.Catalog())
	for len(c.queue) > 0 {
		keys, cmds := c.next(now, c.state)
		if len(cmds) > nodesPerEntry {
			c.t.Errorf("an entry has %d commands", len(cmds))
		}
		c.apply(cmds...)
		examined, writes = examined+len(keys), writes+len(cmds)
	}
	return examined, writes
}

func (c *cluster) status(node string) string {
	check, _ := c.state.Catalog().CheckOf(node, contract.SerfHealth)
	return check.Status
}

// idleExamined is how many nodes a tick examines without a reason: the sweep and the server.
const idleExamined = sweepPerTick + 1

// The changes concern the last nodes, which the sweep does not reach during the test. Each step fails without its source
// of work in reconciler.observe or reconciler.tick.
func TestReconcilerExaminesOnlyChanges(t *testing.T) {
	const clients, last = 400, "Node-00399"
	c, now := clusterOf(t, clients), time.Now()
	expect := func(step string, most int, node, status string) {
		t.Helper()
		if examined, _ := c.settle(now); examined > idleExamined+most || c.status(node) != status {
			t.Errorf("%s: %d nodes were examined, and %s is %q, want %q", step, examined, node, c.status(node), status)
		}
	}
	expect("idle", 0, last, api.HealthPassing)

	cmd, _ := kv.Deregister(&api.CatalogDeregistration{Node: last})
	c.apply(cmd)
	expect("deregistered by a client", 1, last, api.HealthPassing)

	renamed := c.pool.members[clients-1]
	renamed.Name = "renamed"
	c.pool.edit(func(all []gossip.Member) []gossip.Member { return append(all, renamed) })
	expect("a claim of a live node's ID", 2, "renamed", "")
	c.pool.edit(func(all []gossip.Member) []gossip.Member { all[clients-1].Status = gossip.Leaving; return all })
	expect("the old name is leaving", 2, last, api.HealthPassing)
	c.pool.edit(func(all []gossip.Member) []gossip.Member { all[clients-1].Status = gossip.Left; return all })
	expect("the old name has left", 2, last, "")
	expect("the ID is free", 2, "renamed", api.HealthPassing)

	c.pool.edit(func(all []gossip.Member) []gossip.Member { return all[:len(all)-1] })
	c.settle(now)
	expect("forgotten by gossip", 0, "renamed", api.HealthPassing)
	now = now.Add(c.pool.SettleTime())
	expect("missing for the settle time", 1, "renamed", api.HealthCritical)
	c.settle(now)
	now = now.Add((reapAfter - 1) * c.pool.SettleTime())
	expect("missing for longer", 1, "renamed", "")
	if c.settle(now); len(c.reaper.missing)+len(c.blocked)+len(c.queued) > 0 {
		t.Errorf("nodes are remembered: %v, %v, %v", c.reaper.missing, c.blocked, c.queued)
	}
}

func TestReconcilerSweepRepairsMissedChanges(t *testing.T) {
	const clients = 100
	c := clusterOf(t, clients)
	c.pool.members[clients-1].Status = gossip.Failed // in place, so that observe misses it
	for range clients/sweepPerTick + 1 {
		c.settle(time.Now())
	}
	if got := c.status("Node-00099"); got != api.HealthCritical {
		t.Errorf("after a whole pass, the node is %q", got)
	}
}

func TestReconcilerExaminesAllAfterRestore(t *testing.T) {
	c := clusterOf(t, 100)
	c.apply(kv.Command{Op: kv.OpLoad, Key: "empty"}, kv.Command{Op: kv.OpSwitch, Key: "empty", Value: kv.AppendLoadSum(nil, 0)})
	if _, writes := c.settle(time.Now()); writes != 100 {
		t.Errorf("%d nodes were registered again", writes)
	}
}

// A leader is the replica and the leader of a cluster. It refuses proposals while err is set.
type leader struct {
	feature.Replica
	feature.Leader

	cluster *cluster
	err     error
	entries []int // the number of commands in each
}

func (l *leader) State() *kv.StateMachine            { return l.cluster.state }
func (*leader) LastContact(string) (time.Time, bool) { return time.Now(), true }

func (l *leader) Propose(_ context.Context, cmds ...kv.Command) error {
	if l.err == nil {
		l.entries = append(l.entries, len(cmds))
		l.cluster.apply(cmds...)
	}
	return l.err
}

// noOthers is the membership of a sole server, as far as reconcile uses it.
type noOthers struct{ Servers }

func (noOthers) Others() []contract.Server { return nil }

func TestMassFailureIsBatchedAndRetried(t *testing.T) {
	const failed = 300
	c := clusterOf(t, 1000)
	l := &leader{cluster: c, err: contract.ErrNotLeader}
	r := &Registrar{replica: l, opts: Options{Datacenter: "dc1", Servers: noOthers{}}}
	c.pool.edit(func(all []gossip.Member) []gossip.Member {
		for i := range failed {
			all[3*i].Status = gossip.Failed
		}
		return all
	})
	for first := true; first || len(c.queue) > 0; first, l.err = false, nil {
		if err := r.reconcile(t.Context(), l, c.reconciler, c.servers, c.pool, false); (err != nil) != first {
			t.Fatal(err)
		}
	}
	if got := len(slices.Collect(c.state.Catalog().CheckRows(api.HealthCritical))); got != failed {
		t.Errorf("%d nodes are critical", got)
	}
	if len(l.entries) != failed/nodesPerEntry+1 || slices.Max(l.entries) > nodesPerEntry+len(c.servers) {
		t.Errorf("the entries have %v commands", l.entries)
	}
}

// BenchmarkIdleTick measures what the leader does per second while nothing changes.
func BenchmarkIdleTick(b *testing.B) {
	for _, clients := range []int{100, 10_000} {
		b.Run(fmt.Sprint(clients), func(b *testing.B) {
			c := clusterOf(b, clients)
			for b.Loop() {
				c.settle(time.Now())
			}
		})
	}
}

// BenchmarkMassFailure measures the failure or return of 3,000 of 10,000 nodes, which takes 47 log entries.
func BenchmarkMassFailure(b *testing.B) {
	c := clusterOf(b, 10_000)
	for b.Loop() {
		c.pool.edit(func(all []gossip.Member) []gossip.Member {
			for i := range 3000 {
				all[i].Status = gossip.Alive + gossip.Failed - all[i].Status
			}
			return all
		})
		c.settle(time.Now())
	}
}

// A member that has never responded changes only the entry of the client node at whose address it was asked.
func TestUnconfirmedMembers(t *testing.T) {
	const node = "Node-00000"
	for _, test := range []struct {
		name, address string
		status        gossip.Status
		want          string
	}{
		{"invented", "10.0.0.1:8300", gossip.Alive, ""},
		{node, "10.6.6.6:8300", gossip.Alive, api.HealthPassing},
		{node, "10.6.6.6:8300", gossip.Failed, api.HealthPassing},
		{node, "10.6.6.6:8300", gossip.Left, api.HealthPassing},
		{node, "10.0.0.1:8300", gossip.Failed, api.HealthCritical},
	} {
		c := clusterOf(t, 1)
		c.pool.edit(func(all []gossip.Member) []gossip.Member {
			all[0].Name, all[0].Address, all[0].Status, all[0].Unconfirmed = test.name, test.address, test.status, true
			if test.name != node {
				all[0].Tags = nil
			}
			return all
		})
		c.settle(time.Now())
		if entry, _ := c.state.Catalog().Node(node); c.status(test.name) != test.want || entry.Address != "10.0.0.1" {
			t.Errorf("%+v: the status is %q, and the address %q", test, c.status(test.name), entry.Address)
		}
	}
}
