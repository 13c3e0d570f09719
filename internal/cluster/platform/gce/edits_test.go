// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

func pick[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// randomNetwork returns a configuration of everything that the firewall rules depend on.
func randomNetwork(r *rand.Rand) func(*model.Config) {
	seed := r.Uint64()
	return func(c *model.Config) {
		r := rand.New(rand.NewPCG(seed, 0))
		ranges := func() []string {
			return pick(r, nil, []string{"192.0.2.1/32"}, []string{"192.0.2.2/32"}, []string{"192.0.2.1/32", "192.0.2.2/32"})
		}
		c.ServiceAccount = pick(r, "", c.ServiceAccount, "other@holdfast-test.iam.gserviceaccount.com")
		c.ByServiceAccount = c.ServiceAccount != "" && r.IntN(4) > 0
		c.SSHRanges = ranges()
		c.Clients = machines.Sources{Ranges: ranges()}
		c.DNS = machines.Sources{Ranges: ranges()}
		if !c.ByServiceAccount {
			c.Clients.Tags = pick(r, nil, []string{"web"}, []string{"api"})
		}
		c.DNSPort = pick(r, 53, 8600)
		c.HealthPort = pick(r, 0, 8502, 8503)
		c.Tags = pick(r, nil, []string{"blue"}, []string{"green"})
		c.BootDisk = pick(r, "", "", "pd-ssd", "pd-balanced")
	}
}

// flow is traffic from outside the cluster. from is an address or a network tag.
type flow struct {
	from, protocol string
	port           int
}

// flowsOf returns the traffic that a configuration admits to every machine.
func flowsOf(c model.Config) (all []flow) {
	add := func(sources []string, protocol string, port int) {
		for _, s := range sources {
			all = append(all, flow{strings.TrimSuffix(s, "/32"), protocol, port})
		}
	}
	clients := slices.Concat(c.Clients.Ranges, c.Clients.Tags)
	add(c.SSHRanges, "tcp", 22)
	add(clients, "tcp", 8501)
	add(c.DNS.Ranges, "tcp", c.DNSPort)
	add(c.DNS.Ranges, "udp", c.DNSPort)
	if c.HealthPort != 0 {
		add(append(clients, "35.191.0.1"), "tcp", c.HealthPort)
	}
	return all
}

// keptBy returns the old flows that a rollout to the new ones must not cut: SSH, and those whose source keeps its role.
func keptBy(old, next []flow) []flow {
	isDNS := func(f flow) bool { return f.port == 53 || f.port == 8600 }
	return slices.DeleteFunc(slices.Clone(old), func(f flow) bool {
		return f.port != 22 && !slices.ContainsFunc(next, func(n flow) bool { return n.port != 22 && n.from == f.from && isDNS(n) == isDNS(f) })
	})
}

// openFlows returns the traffic from address ranges that reaches node a.
func (c *cloud) openFlows() (all []flow) {
	for _, from := range []string{"192.0.2.1", "192.0.2.2", "35.191.0.1"} {
		for _, port := range []int{22, 53, 8300, 8501, 8502, 8503, 8600} {
			if c.Reaches(from, "orders-a", "tcp", port) {
				all = append(all, flow{from, "tcp", port})
			}
		}
	}
	return all
}

// connectivity checks the network after each operation, once require has been called.
type connectivity struct {
	mu       sync.Mutex
	active   bool
	required []flow
	last     emulator.Network
	broken   error
}

func (c *connectivity) observe(n emulator.Network) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = n
	if c.active && c.broken == nil {
		c.broken = firstBlocked(n, c.required)
	}
	return nil
}

// require sets the flows that must stay open besides those between machines, and returns the first violation so far.
func (c *connectivity) require(flows []flow) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.active = true
	c.required = slices.Clone(flows)
	return errors.Join(c.broken, firstBlocked(c.last, c.required))
}

func firstBlocked(n emulator.Network, flows []flow) error {
	names := slices.Sorted(maps.Keys(n.Instances))
	n.Instances = maps.Clone(n.Instances)
	for _, tag := range []string{"web", "api"} {
		n.Instances[tag] = emulator.Endpoint{Network: n.Instances[names[0]].Network, Tags: []string{tag}}
	}
	for _, from := range names {
		flows = slices.Concat(flows, []flow{{from, "tcp", 8300}, {from, "udp", 8300}, {from, "tcp", 8501}})
	}
	for _, to := range names {
		for _, f := range flows {
			if !n.Reaches(f.from, to, f.protocol, f.port) {
				return fmt.Errorf("%v does not reach %s", f, to)
			}
		}
	}
	return nil
}

// TestEditsKeepMachinesConnected applies random edits, and abandons some of them halfway. After every operation, each
// machine reaches every other. The traffic of keptBy is admitted until the rules are narrowed, and no other unwanted traffic.
// It fails if planRules omits covering or alsoAdmitting.
func TestEditsKeepMachinesConnected(t *testing.T) {
	seeds := uint64(10)
	if !tier.Has(tier.Long) {
		seeds = 1
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			r := rand.New(rand.NewPCG(seed, 0))
			var network connectivity
			c := newLenientCloud(t, emulator.Config{Enforce: network.observe})
			p := c.open(randomNetwork(r))
			cl := modeltest.Cluster("a", "b")
			c.ensure(p, cl)
			old := flowsOf(p.cfg)
			for range 8 {
				p = c.open(randomNetwork(r))
				next := flowsOf(p.cfg)
				allowed := slices.Concat(next, keptBy(c.openFlows(), next))
				old = keptBy(old, next)
				must(network.require(old))
				if r.IntN(6) == 0 {
					cl = modeltest.Cluster()
				}
				log := func(line string) { t.Log(line) }
				stops, err := p.Stops(t.Context(), cl, log)
				must(err)
				for _, f := range c.openFlows() {
					if !slices.Contains(allowed, f) {
						t.Fatalf("the widened rules admit %v", f)
					}
				}
				done := pick(r, len(stops), len(stops)/2)
				for _, stop := range stops[:done] {
					must(p.Stop(t.Context(), cl, stop.Node, log))
				}
				if r.IntN(4) == 0 {
					continue // the apply is interrupted
				}
				must(network.require(slices.DeleteFunc(slices.Clone(old), func(f flow) bool { return !slices.Contains(next, f) })))
				must(p.Narrow(t.Context(), cl, log))
				old = next
				must(network.require(old))
				if done == len(stops) {
					c.settled(p, cl)
				}
			}
			must(network.require(old))
		})
	}
}

// TestTriggers changes the triggers, and interrupts an apply at each action. Every new value takes effect exactly once, and
// only a machine that does not respond is stopped.
func TestTriggers(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	var disks []uint64
	for _, step := range []struct {
		all, own, recreate string     // the last two are node a's
		until              model.Verb // the first apply is interrupted here
		hangs              bool       // node a does not respond
		boots              string
	}{
		{all: "1", recreate: "1", boots: "a b"}, // only the creation
		{all: "2", own: "1", recreate: "1", boots: "a b"},
		{all: "2", own: "2", recreate: "1", hangs: true, until: model.StopInstance, boots: "a"},
		{all: "3", hangs: true, until: model.StartInstance, boots: "a b"},
		{own: "1", boots: "a"},
		{own: "2", hangs: true, until: model.SetMetadata, boots: "a"},
		{own: "1", boots: "a"}, // the machine's own record still has this value
		{own: "3", until: rebooted, boots: "a"},
		{},
		{all: "3", own: "3", recreate: "1"},
		{own: "4", recreate: "2", boots: "a"},
		{all: "3", recreate: "3", until: model.DeleteInstance, boots: "a"},
		{all: "3", recreate: "4", until: model.CreateInstance, boots: "a"},
	} {
		cl := modeltest.Cluster("a", "b")
		cl.Nodes[0].Reboot = platform.Triggers{Cluster: platform.TriggerOf(step.all), Node: platform.TriggerOf(step.own)}
		cl.Nodes[1].Reboot.Cluster = platform.TriggerOf(step.all)
		p := c.open(func(c *model.Config) {
			c.Nodes["a"] = machines.Node{Zone: "us-east4-a", RecreateTrigger: step.recreate}
		})
		pending, err := p.Pending(t.Context(), cl)
		if got := strings.TrimSpace(strings.Join(sortedKeys(pending), " ")); err != nil || got != step.boots {
			t.Errorf("%+v: the plan is %q, %v", step, pending.Lines(), err)
		}
		c.ForgetCalls()
		if step.hangs {
			c.guests.silent.Store("orders-a", true)
		}
		if step.until != "" {
			interruptAt(t, p, cl, step.until)
		}
		c.ensure(p, cl)
		c.guests.silent.Delete("orders-a")
		c.settled(p, cl)
		for _, call := range c.Calls() {
			if call.Method == "compute.instances.stop" && (!step.hangs || call.Name != "orders-a") {
				t.Errorf("%+v: %s was stopped", step, call.Name)
			}
		}
		if got := c.guests.takeBoots(); got != step.boots {
			t.Errorf("%+v: the boots were %q", step, got)
		}
		var now []uint64
		for _, d := range c.project().Disks {
			if d.Role() != model.BootRole {
				now = append(now, d.ID)
			}
		}
		if disks != nil && !slices.Equal(disks, now) {
			t.Errorf("%+v: a disk was replaced", step)
		}
		disks = now
	}
}

// interruptAt cancels the stop of node a when it reports an action.
func interruptAt(t *testing.T, p *Platform, cl platform.Cluster, verb model.Verb) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := p.Stop(ctx, cl, "a", func(line string) {
		if strings.Contains(line, string(verb)) {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("it was not interrupted at %q: %v", verb, err)
	}
}

// TestEntriesOfOtherTools edits labels and metadata at random. The resources always have the configured entries and those of
// another tool, and an import finds only the former.
func TestEntriesOfOtherTools(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	cl := modeltest.Cluster("a")
	c.ensure(c.open(), cl)
	c.editEntries(func(entries map[string]string) { entries["key-foreign"] = "x" })
	c.settled(c.open(), cl)
	r := rand.New(rand.NewPCG(1, 0))
	for _, count := range []int{3, 20, 9, 0} {
		entries := map[string]string{}
		for _, n := range r.Perm(20)[:count] {
			entries[fmt.Sprint("key-", n)] = pick(r, "", "secret-1", "secret-2")
		}
		p := c.open(func(c *model.Config) {
			c.Labels = entries
			c.Metadata = entries
		})
		pending, _ := p.Pending(t.Context(), cl) // ensure reports an error
		for _, line := range pending.Lines() {
			if strings.Contains(line, string(model.SetMetadata)) && strings.Contains(line, "secret") {
				t.Errorf("the plan shows a value: %s", line)
			}
		}
		c.ensure(p, cl)
		c.settled(p, cl)
		have := c.project()
		machine := have.Instances[0]
		maps.Copy(machine.Metadata, machine.OtherMetadata)
		for _, got := range []map[string]string{machine.Labels, machine.Metadata, have.Disks[0].Labels, have.Disks[1].Labels} {
			maps.DeleteFunc(got, func(key, _ string) bool { return !strings.HasPrefix(key, "key-") })
			if !maps.Equal(got, model.With(entries, "key-foreign", "x")) {
				t.Errorf("configured %v, but got %v", entries, got)
			}
		}
		found, err := p.Find(t.Context())
		if err != nil || !maps.Equal(found.Machines.Labels, entries) || !maps.Equal(found.Machines.Metadata, entries) {
			t.Errorf("configured %v, but imported %+v, %v", entries, found, err)
		}
	}
}

// Resources of release 0.3 have no record of their declared labels, so the previous configuration decides.
func TestLabelsWithoutRecord(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	cl := modeltest.Cluster("a")
	c.ensure(c.open(), cl)
	c.editEntries(func(entries map[string]string) {
		delete(entries, "holdfast-labels-1")
		entries["foreign"] = "x"
	})
	c.settled(c.open(), cl)
	cl.RetiredLabels = []string{"team"}
	c.ensure(c.open(func(c *model.Config) { c.Labels = nil }), cl)
	for _, d := range c.project().Disks {
		if d.Labels["team"] != "" || d.Labels["foreign"] != "x" {
			t.Errorf("%s has %v", d.Name, d.Labels)
		}
	}
}

// editEntries changes all labels and metadata, as another tool would.
func (c *cloud) editEntries(edit func(map[string]string)) {
	c.t.Helper()
	have := c.project()
	var actions []model.Action
	for _, d := range have.Disks {
		edit(d.Labels)
		actions = append(actions, model.Action{Do: model.LabelDisks, Disk: d})
	}
	for _, i := range have.Instances {
		edit(i.Labels)
		edit(i.OtherMetadata)
		actions = append(actions, model.Action{Do: model.SetLabels, Name: i.Name, Instance: i},
			model.Action{Do: model.SetMetadata, Name: i.Name, Instance: i})
	}
	for _, a := range actions {
		if err := c.google().Act(c.t.Context(), model.Config{}, a); err != nil {
			c.t.Fatal(err)
		}
	}
}

// New resource manager tags replace the machine, but only if its successor can get them and the reserved address.
func TestResourceTags(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	cl := modeltest.Cluster("a")
	c.ensure(c.open(), cl)
	first := c.project().Instances[0].ID
	tags := map[string]string{"tagKeys/1": "tagValues/2", "tagKeys/3": "tagValues/4"}
	tagged := func(c *model.Config) { c.ResourceTags = tags }
	for _, permission := range []string{"compute.addresses.useInternal", "compute.instances.createTagBinding", "resourcemanager.tagValueBindings.create"} {
		c.Deny(modeltest.Project, permission)
		_, err := ensureAll(t.Context(), c.open(tagged), cl, nil)
		if !errors.Is(err, model.ErrPermission) || c.project().Instances[0].ID != first {
			t.Fatalf("without %s, the machine was not kept: %v", permission, err)
		}
	}
	c.Deny(modeltest.Project)
	c.ensure(c.open(tagged), cl)
	c.settled(c.open(tagged), cl)
	if i := c.project().Instances[0]; i.ID == first || !maps.Equal(c.ResourceTags(i.ID), tags) {
		t.Errorf("the machine is %+v", i)
	}
}

// A stop for another reason precedes the provisioning steps, and therefore does not serve a reboot trigger.
func TestRebootIsSeparate(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	cl := modeltest.Cluster("a")
	c.ensure(c.open(), cl)
	cl.Nodes[0].Reboot.Cluster = platform.TriggerOf("1")
	var stops []platform.Stop
	_, err := ensureAll(t.Context(), c.open(func(c *model.Config) { c.ServiceAccount = "" }), cl, func(s platform.Stop) error {
		stops = append(stops, s)
		return nil
	})
	if err != nil || len(stops) != 2 || stops[0].Reboots || !stops[1].Reboots || stops[1].MayRevive {
		t.Errorf("the stops were %+v, %v", stops, err)
	}
}
