// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// fault is one way in which a call fails.
type fault struct {
	name  string
	fault emulator.Fault
	// kill is true if the provider is killed when the fault takes effect.
	kill bool
	// borne is true if the run must succeed despite the fault.
	borne bool
}

var faults = []fault{
	{name: "403 quota", fault: emulator.Fault{HTTP: emulator.QuotaExceeded("CPUS", "us-east4", 8)}},
	{name: "409", fault: emulator.Fault{HTTP: emulator.AlreadyExists("projects/holdfast-test/zones/z/disks/d")}},
	{name: "412", fault: emulator.Fault{HTTP: emulator.ConditionNotMet()}},
	{name: "429", fault: emulator.Fault{HTTP: emulator.RateLimited()}, borne: true},
	{name: "503", fault: emulator.Fault{HTTP: emulator.BackendError(503)}, borne: true},
	{name: "failed operation", fault: emulator.Fault{Operation: emulator.OperationQuotaExceeded("CPUS", "us-east4", 8)}},
	{name: "lost response", fault: emulator.Fault{Lost: true}, borne: true},
	{name: "lost request", fault: emulator.Fault{Reset: true}, borne: true},
	{name: "killed after", fault: emulator.Fault{}, kill: true},
	{name: "killed before", fault: emulator.Fault{Reset: true}, kill: true},
}

// scenario is an operation into each of whose calls the faults are injected.
type scenario struct {
	name    string
	prepare func(c *cloud)
	run     func(ctx context.Context, p *Platform) error
	change  func(*model.Config) // applied to the configuration of run
	want    []string
}

var sweepNodes = modeltest.Cluster("a", "b")

func larger() platform.Cluster {
	c := modeltest.Cluster("a")
	c.Stores = []platform.Disk{{SizeBytes: 200 * model.GiB, FileSystem: "ext4"}}
	return c
}

// other changes many mutable settings of the configuration.
func other(c *model.Config) {
	c.MachineType, c.ServiceAccount = "c3-standard-8", "other@holdfast-test.iam.gserviceaccount.com"
	c.Labels, c.Tags = map[string]string{"team": "payments"}, []string{"db"}
	c.Stores = []machines.Disk{{Type: "hyperdisk-balanced", IOPS: 4000, ThroughputMiBs: 200}}
	c.SSHRanges, c.User = []string{"198.51.100.0/24"}, "root"
}

var scenarios = []scenario{
	{name: "create", prepare: func(*cloud) {},
		run: func(ctx context.Context, p *Platform) error { _, err := ensureAll(ctx, p, sweepNodes, nil); return err },
		want: []string{
			"firewall holdfast-orders-nodes: 8300,8501,8300,8501",
			"firewall holdfast-orders-ssh: 22 from 203.0.113.0/24",
			"disk us-east4-a/orders-a: boot of node a, pd-balanced, 10 GB, with orders-a",
			"disk us-east4-a/orders-a-data-1: data-1 of node a, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-a",
			"disk us-east4-a/orders-a-side: side of node a, pd-ssd, 25 GB, with orders-a",
			"disk us-central1-a/orders-b: boot of node b, pd-balanced, 10 GB, with orders-b",
			"disk us-central1-a/orders-b-data-1: data-1 of node b, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-b",
			"disk us-central1-a/orders-b-side: side of node b, pd-ssd, 25 GB, with orders-b",
			"instance us-east4-a/orders-a: node a, c3-standard-4, RUNNING, disks boot! data-1 side",
			"instance us-central1-a/orders-b: node b, c3-standard-4, RUNNING, disks boot! data-1 side",
			"address us-central1/holdfast-orders-b: of node b in us-central1-a",
			"address us-east4/holdfast-orders-a: of node a in us-east4-a",
		}},
	{name: "update", prepare: func(c *cloud) { c.ensure(c.open(), modeltest.Cluster("a")) }, change: other,
		run: func(ctx context.Context, p *Platform) error { _, err := ensureAll(ctx, p, larger(), nil); return err },
		want: []string{
			"firewall holdfast-orders-nodes: 8300,8501,8300,8501",
			"firewall holdfast-orders-ssh: 22 from 198.51.100.0/24",
			"disk us-east4-a/orders-a: boot of node a, pd-balanced, 10 GB, with orders-a",
			"disk us-east4-a/orders-a-data-1: data-1 of node a, hyperdisk-balanced, 200 GB, 4000 IOPS, 200 MiB/s, with orders-a",
			"disk us-east4-a/orders-a-side: side of node a, pd-ssd, 25 GB, with orders-a",
			"instance us-east4-a/orders-a: node a, c3-standard-8, RUNNING, disks boot! data-1 side",
			"address us-east4/holdfast-orders-a: of node a in us-east4-a",
		}},
	{name: "replace", prepare: func(c *cloud) { c.ensure(c.open(), modeltest.Cluster("a")) },
		change: func(c *model.Config) { c.Image = "projects/debian-cloud/global/images/family/debian-13" },
		run: func(ctx context.Context, p *Platform) error {
			_, err := ensureAll(ctx, p, modeltest.Cluster("a"), nil)
			return err
		},
		want: []string{
			"firewall holdfast-orders-nodes: 8300,8501,8300,8501",
			"firewall holdfast-orders-ssh: 22 from 203.0.113.0/24",
			"disk us-east4-a/orders-a: boot of node a, pd-balanced, 10 GB, with orders-a",
			"disk us-east4-a/orders-a-data-1: data-1 of node a, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-a",
			"disk us-east4-a/orders-a-side: side of node a, pd-ssd, 25 GB, with orders-a",
			"instance us-east4-a/orders-a: node a, c3-standard-4, RUNNING, disks boot! data-1 side",
			"address us-east4/holdfast-orders-a: of node a in us-east4-a",
		}},
	{name: "another store", prepare: func(c *cloud) { c.ensure(c.open(), modeltest.Cluster("a")) },
		run: func(ctx context.Context, p *Platform) error {
			c := modeltest.Cluster("a")
			c.Stores = append(c.Stores, c.Stores[0])
			_, err := ensureAll(ctx, p, c, nil)
			return err
		},
		want: []string{
			"firewall holdfast-orders-nodes: 8300,8501,8300,8501",
			"firewall holdfast-orders-ssh: 22 from 203.0.113.0/24",
			"disk us-east4-a/orders-a: boot of node a, pd-balanced, 10 GB, with orders-a",
			"disk us-east4-a/orders-a-data-1: data-1 of node a, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-a",
			"disk us-east4-a/orders-a-data-2: data-2 of node a, hyperdisk-balanced, 100 GB, 3000 IOPS, 140 MiB/s, with orders-a",
			"disk us-east4-a/orders-a-side: side of node a, pd-ssd, 25 GB, with orders-a",
			"instance us-east4-a/orders-a: node a, c3-standard-4, RUNNING, disks boot! data-1 side data-2",
			"address us-east4/holdfast-orders-a: of node a in us-east4-a",
		}},
	{name: "bake", prepare: func(*cloud) {},
		run: func(ctx context.Context, p *Platform) error {
			b := p.Builder()
			b.bake, b.killed, b.newID = baked(nil), true, func() string { return "h0123" }
			if _, err := b.Bake(ctx, testImageSpec, BuildInputs{Machine: testBuildMachine}, silently); err != nil {
				return err
			}
			if _, err := b.Collect(ctx, testImageSpec.Name, silently); err == nil {
				return nil
			}
			_, err := b.Collect(context.WithoutCancel(ctx), testImageSpec.Name, silently) // the state has the image, so no run builds it again
			return err
		},
		want: []string{"image " + testImageSpec.Image() + ": READY, base, held"}},
	{name: "image changed", prepare: func(c *cloud) { c.bake() },
		run: func(ctx context.Context, p *Platform) error {
			r := testImageSpec
			r.Family, r.Labels = "other", map[string]string{"team": "search"}
			_, err := p.Builder().Change(ctx, r, r.Image(), silently)
			return err
		},
		want: []string{"image " + testImageSpec.Image() + ": READY, other, held, team=search"}},
	{name: "image deleted", prepare: func(c *cloud) { c.bake() },
		run: func(ctx context.Context, p *Platform) error {
			i, err := p.Builder().Find(ctx, testImageSpec.Image())
			if err != nil || i == nil {
				return err
			}
			_, err = destroyImage(ctx, p.Builder(), *i)
			return err
		}},
	{name: "destroy", prepare: func(c *cloud) { c.ensure(c.open(), modeltest.Cluster("a")) },
		run: func(ctx context.Context, p *Platform) error { return p.Destroy(ctx, modeltest.ClusterID, nil) }},
}

// looks is the number of repeated reads of one resource that get a fault. Reads in later rounds add no coverage.
const looks = 3

// Each fault is injected into each call of each scenario. Either the run tolerates it, or the next run completes the
// work, without duplicates, leftovers or replaced disks.
func TestFaultSweep(t *testing.T) {
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			places := s.places(t)
			n := 0
			for i, place := range places {
				for j, f := range faults {
					if !tier.Has(tier.Long) && (i+j)%8 != 0 {
						continue
					}
					if f.fault.Operation != nil && reads(place.Method) {
						continue
					}
					s.fault(t, place, f)
					n++
				}
			}
			t.Logf("%d calls, %d runs", len(places), n)
		})
	}
}

// reads reports whether a method is read-only.
func reads(method string) bool {
	_, verb, _ := strings.Cut(strings.TrimPrefix(method, "compute."), ".")
	return strings.HasPrefix(verb, "get") || verb == "list" || verb == "aggregatedList" || verb == "wait"
}

// places runs the scenario without faults, and returns its calls as fault selectors.
func (s scenario) places(t *testing.T) []emulator.Fault {
	t.Helper()
	c := newCloud(t, emulator.Config{Delay: time.Millisecond})
	s.prepare(c)
	before := len(c.Calls())
	if err := s.run(t.Context(), c.open(s.changes()...)); err != nil {
		t.Fatal(err)
	}
	calls := c.Calls()[before:]
	s.check(c, nil, "no fault")
	var out []emulator.Fault
	count := map[string]int{}
	for _, call := range calls {
		target := call.Scope + "/" + strings.Split(strings.TrimPrefix(call.Method, "compute."), ".")[0] + "/" + call.Name
		if strings.HasSuffix(call.Method, "Operations.wait") {
			target = call.Scope + "/" // operation names differ between runs
		}
		if call.Scope == "" {
			target = ""
		}
		count[call.Method+target]++
		if reads(call.Method) && !strings.HasSuffix(call.Method, ".wait") && count[call.Method+target] > looks {
			continue
		}
		out = append(out, emulator.Fault{Method: call.Method, Target: target, Call: count[call.Method+target]})
	}
	return out
}

func (s scenario) changes() []func(*model.Config) {
	if s.change == nil {
		return nil
	}
	return []func(*model.Config){s.change}
}

// fault runs the scenario with one failing call, runs it again if necessary, and checks the result.
func (s scenario) fault(t *testing.T, place emulator.Fault, f fault) {
	t.Helper()
	what := fmt.Sprintf("%s: call %d of %s %s", f.name, place.Call, place.Method, place.Target)
	c := newCloud(t, emulator.Config{Delay: time.Millisecond})
	defer c.end()
	s.prepare(c)
	ids, before := c.ids(), len(c.Calls())
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	inject := f.fault
	inject.Method, inject.Target, inject.Call = place.Method, place.Target, place.Call
	if f.kill {
		inject.Then = cancel
		if inject.Reset { // like a reset, a 503 has no effect on the project
			inject.Reset, inject.HTTP = false, emulator.BackendError(503)
		}
	}
	injected := c.Inject(inject)
	p := c.open(s.changes()...)
	err := s.run(ctx, p)
	_ = p.Close()
	c.ClearFaults()
	if f.borne && err != nil {
		t.Errorf("%s: %v", what, err)
	}
	if e, ok := errors.AsType[*problem.Cause](err); err != nil && !f.kill && (!ok || e.Next == "") {
		t.Errorf("%s: %v: the error has no advice", what, err)
	}
	if err == nil && injected.Fired() == 0 && s.name != "destroy" && place.Call == 1 {
		t.Errorf("%s: the fault did not fire", what)
	}
	if err != nil || place.Method == "compute.addresses.insert" { // some errors of this call do not fail the run
		p := c.open(s.changes()...)
		if err := s.run(t.Context(), p); err != nil {
			t.Errorf("%s: the next run: %v", what, err)
		}
		_ = p.Close()
	}
	s.check(c, ids, what)
	for _, call := range c.Calls()[before:] {
		if s.name != "destroy" && call.Method == "compute.disks.delete" && (strings.HasSuffix(call.Name, "-data-1") || strings.HasSuffix(call.Name, "-side")) {
			t.Errorf("%s: %s was deleted", what, call.Name)
		}
	}
}

// check compares the project with the expected state. ids are the disks that must not have been replaced.
func (s scenario) check(c *cloud, ids map[string]uint64, what string) {
	c.t.Helper()
	got := summary(c.project())
	for _, line := range c.images() { // a second run builds a second image, which must have replaced the first
		got = append(got, strings.Replace(line, testImageSpec.Image()+"-2:", testImageSpec.Image()+":", 1))
	}
	if diff := cmp.Diff(s.want, got); diff != "" {
		c.t.Errorf("%s: %s", what, diff)
	}
	if len(ids) > 0 && s.name != "destroy" {
		now := c.ids()
		for name, id := range ids {
			if now[name] != id {
				c.t.Errorf("%s: disk %s was replaced", what, name)
			}
		}
	}
}
