// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hostkeys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// Google's errors are classified by reason or code, and reported with advice.
func TestErrorClasses(t *testing.T) {
	for _, tc := range []struct {
		fault emulator.Fault
		want  error
		next  string // part of the advice
	}{
		{emulator.Fault{HTTP: emulator.QuotaExceeded("CPUS", "us-east4", 8)}, model.ErrQuota, "iam-admin/quotas"},
		{emulator.Fault{Operation: emulator.OperationQuotaExceeded("CPUS", "us-east4", 8)}, model.ErrQuota, "iam-admin/quotas"},
		{emulator.Fault{HTTP: emulator.AccessNotConfigured(modeltest.Project)}, model.ErrDisabled, "gcloud services enable"},
		{emulator.Fault{HTTP: emulator.Forbidden("compute.disks.create", "projects/p")}, model.ErrPermission, "roles/compute.instanceAdmin.v1"},
		{emulator.Fault{Operation: emulator.ZoneExhausted(modeltest.Project, "us-east4-a", "c3-standard-4", []string{"us-east4-b"})}, model.ErrExhausted, "us-east4-b had capacity"},
		{emulator.Fault{HTTP: &emulator.HTTPError{Status: 400, Reason: "invalid", Message: "No."}}, model.ErrInvalid, "Correct it"},
		{emulator.Fault{HTTP: emulator.ConditionNotMet()}, model.ErrPolicy, "an organization administrator"}, // a new machine has no fingerprint
		{emulator.Fault{HTTP: &emulator.HTTPError{Status: 401, Reason: "authError", Message: "No."}}, model.ErrCredentials, "gcloud auth"},
		{emulator.Fault{HTTP: &emulator.HTTPError{Status: 403, Reason: "newReason", Message: "quotaExceeded, says the text."}}, model.ErrPermission, "roles/"},
	} {
		c := newCloud(t, emulator.Config{})
		tc.fault.Method = "compute.instances.insert"
		c.Inject(tc.fault)
		_, err := c.open().Ensure(t.Context(), modeltest.Cluster("a"), nil)
		e, ok := errors.AsType[*problem.Cause](err)
		if !errors.Is(err, tc.want) || !ok || !strings.Contains(e.Next, tc.next) {
			t.Errorf("%v: %v", tc.want, err)
		}
	}
}

// A call that fails temporarily is retried with the same request ID until RetryFor expires.
func TestRetry(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	for i := range 3 {
		c.Inject(emulator.Fault{Method: "compute.disks.insert", Target: "orders-a-side", Call: i + 1, HTTP: emulator.BackendError(500)})
	}
	c.ensure(c.open(), modeltest.Cluster("a"))
	ids := map[string]int{}
	for _, call := range c.Calls() {
		if call.Method == "compute.disks.insert" && call.Name == "orders-a-side" {
			ids[call.RequestID]++
		}
	}
	if len(ids) != 1 || ids[sortedKeys(ids)[0]] != 4 {
		t.Errorf("request IDs %v, want one, four times", ids)
	}

	c.Inject(emulator.Fault{HTTP: emulator.RateLimited()})
	p := c.open(func(cfg *model.Config) { cfg.API.RetryFor = 20 * time.Millisecond })
	if _, err := p.Observe(t.Context()); !errors.Is(err, model.ErrTemporary) {
		t.Errorf("%v, want %v", err, model.ErrTemporary)
	}
}

// A name conflict with a foreign resource is reported, and that resource is not modified.
func TestNameTaken(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	stranger := func(name string) {
		c.outOfBand("insert", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
			return g.disks.Insert(ctx, &computepb.InsertDiskRequest{Project: modeltest.Project, Zone: "us-east4-a", RequestId: id,
				DiskResource: &computepb.Disk{Name: &name, SizeGb: new(int64(50)), Type: new("zones/us-east4-a/diskTypes/pd-ssd")}})
		})
	}
	stranger("orders-a-side") // the name of a side disk
	c.outOfBand("rule", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.firewalls.Insert(ctx, &computepb.InsertFirewallRequest{Project: modeltest.Project, RequestId: id,
			FirewallResource: &computepb.Firewall{Name: new("holdfast-orders-ssh"), Network: new("global/networks/default"), Allowed: []*computepb.Allowed{{IPProtocol: new("icmp")}}}})
	})
	err := c.open().Preflight(t.Context(), modeltest.Cluster())
	if !errors.Is(err, model.ErrTaken) || !strings.Contains(err.Error(), "disk orders-a-side in us-east4-a") || !strings.Contains(err.Error(), "firewall rule holdfast-orders-ssh") {
		t.Errorf("%v", err)
	}
	_, err = c.open().Ensure(t.Context(), modeltest.Cluster("a"), nil)
	if !errors.Is(err, model.ErrTaken) || !strings.Contains(err.Error(), "It was not modified") {
		t.Errorf("%v", err)
	}
	inserts := 0
	for _, call := range c.Calls() {
		if call.Method == "compute.disks.insert" && call.Name == "orders-a-side" && call.RequestID != "" {
			inserts++
		}
	}
	if inserts != 1 { // only the foreign disk's
		t.Errorf("%d inserts: it was tried although the name is taken", inserts)
	}
	stranger("orders-b") // the name of a boot disk
	_, err = c.open(func(cfg *model.Config) { cfg.Nodes["b"] = machines.Node{Zone: "us-east4-a"} }).Ensure(t.Context(), modeltest.Cluster("b"), nil)
	if !errors.Is(err, model.ErrTaken) {
		t.Errorf("%v", err)
	}
	if err := c.open().Destroy(t.Context(), modeltest.ClusterID, nil); err != nil {
		t.Fatal(err)
	}
	want := []string{"firewall holdfast-orders-ssh: all from 0.0.0.0/0", "disk us-east4-a/orders-a-side:  of node , pd-ssd, 50 GB, with nobody", "disk us-east4-a/orders-b:  of node , pd-ssd, 50 GB, with nobody"}
	if diff := cmp.Diff(want, summary(c.project())); diff != "" {
		t.Error(diff)
	}
}

// A cluster neither adopts nor changes a cluster with the same name and another ID.
func TestOtherCluster(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.ensure(c.open(), modeltest.Cluster("a"))
	before := summary(c.project())
	other := modeltest.Cluster("a", "b")
	other.ID = "ffffffff-0000-4000-8000-000000000001"
	p := c.open()
	if _, err := p.Ensure(t.Context(), other, nil); !errors.Is(err, model.ErrOtherCluster) {
		t.Errorf("%v", err)
	}
	if err := p.Preflight(t.Context(), other); !errors.Is(err, model.ErrOtherCluster) {
		t.Errorf("%v", err)
	}
	if err := p.Destroy(t.Context(), other.ID, nil); err != nil {
		t.Errorf("%v", err)
	}
	if diff := cmp.Diff(before, summary(c.project())); diff != "" {
		t.Error(diff)
	}
}

// Machines are stopped one at a time, each after the caller's approval, and none after a failure.
func TestOneAtATime(t *testing.T) {
	c := newLenientCloud(t, emulator.Config{})
	c.ensure(c.open(func(cfg *model.Config) { cfg.External = true }), modeltest.Cluster()) // external addresses change after a stop
	var asked []string
	down := 0
	larger := func(cfg *model.Config) { cfg.MachineType, cfg.External = "c3-standard-8", true }
	errNoLeader := errors.New("no leader")
	may := func(s platform.Stop) error {
		if s.Address == "" || !slices.Contains(s.Changes, "stop machine orders-"+s.Node) {
			t.Errorf("%+v", s)
		}
		asked = append(asked, s.Node)
		for _, i := range c.project().Instances {
			if i.Status != "RUNNING" {
				down++
			}
		}
		if len(asked) == 2 {
			return errNoLeader
		}
		return nil
	}
	if _, err := c.open(larger).Ensure(t.Context(), modeltest.Cluster(), nil); err != nil || c.project().Instances[0].MachineType != "c3-standard-4" {
		t.Errorf("Ensure stops machines; %v", err)
	}
	_, err := ensureAll(t.Context(), c.open(larger), modeltest.Cluster(), may)
	if !errors.Is(err, errNoLeader) {
		t.Errorf("%v", err)
	}
	if diff := cmp.Diff([]string{"a", "b"}, asked); diff != "" || down > 0 {
		t.Errorf("%d machines were down; %s", down, diff)
	}
	types := func() (out []string) {
		for _, i := range c.project().Instances {
			out = append(out, i.MachineType)
		}
		return out
	}
	if diff := cmp.Diff([]string{"c3-standard-8", "c3-standard-4", "c3-standard-4"}, types()); diff != "" {
		t.Error(diff)
	}
	// If a non-disruptive change fails, no machine is stopped.
	c.Inject(emulator.Fault{Method: "compute.instances.setTags", Target: "orders-a", Call: 1, HTTP: emulator.Forbidden("compute.instances.setTags", "orders-a")})
	tagged := func(cfg *model.Config) { cfg.Tags = []string{"db"} }
	if _, err := ensureAll(t.Context(), c.open(larger, tagged), modeltest.Cluster(), may); !errors.Is(err, model.ErrPermission) || len(asked) != 2 {
		t.Errorf("%v, asked %v", err, asked)
	}
	c.ensure(c.open(larger), modeltest.Cluster())
	if diff := cmp.Diff([]string{"c3-standard-8", "c3-standard-8", "c3-standard-8"}, types()); diff != "" || down > 0 {
		t.Errorf("%d machines were down; %s", down, diff)
	}
}

// Deletion protection prevents a destroy until it is disabled.
func TestDeletionProtection(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	protected := func(cfg *model.Config) { cfg.DeletionProtection = true }
	c.ensure(c.open(protected), modeltest.Cluster("a"))
	before := summary(c.project())
	if err := c.open(protected).Destroy(t.Context(), modeltest.ClusterID, nil); !errors.Is(err, errProtected) {
		t.Errorf("%v", err)
	}
	if diff := cmp.Diff(before, summary(c.project())); diff != "" {
		t.Error(diff)
	}
	if err := c.open().Destroy(t.Context(), modeltest.ClusterID, nil); err != nil {
		t.Error(err)
	}
	if left := summary(c.project()); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

// An interrupted destroy is completed before a new cluster is created at the same location.
func TestInterruptedDestroyIsFinished(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.ensure(c.open(), modeltest.Cluster())
	old := c.ids()
	c.Inject(emulator.Fault{Method: "compute.disks.delete", Target: "orders-b-side", Call: 1, HTTP: emulator.Forbidden("compute.disks.delete", "orders-b-side")})
	err := c.open().Destroy(t.Context(), modeltest.ClusterID, nil)
	if !errors.Is(err, model.ErrPermission) {
		t.Fatalf("%v", err)
	}
	if _, id, ok, err := c.open().Adopt(t.Context()); id != modeltest.ClusterID || ok || err != nil {
		t.Errorf("adopted %s %t %v", id, ok, err)
	}
	if seen, err := c.open().Observe(t.Context()); len(seen) > 0 || err != nil {
		t.Errorf("observed %v %v", seen, err)
	}
	if pending, err := c.open().Pending(t.Context(), modeltest.Cluster()); err != nil || len(pending) != 1 || !strings.HasPrefix(strings.Join(pending.Lines(), ""), "finish destroying cluster") {
		t.Errorf("pending %v %v", pending, err)
	}
	next := modeltest.Cluster()
	next.ID = "ffffffff-0000-4000-8000-000000000001"
	c.ensure(c.open(), next)
	if diff := cmp.Diff(whole, summary(c.project())); diff != "" {
		t.Error(diff)
	}
	for name, id := range c.ids() {
		if old[name] == id {
			t.Errorf("%s is the old cluster's", name)
		}
	}
}

// A machine that does not come up is reported with its last serial console output, and the other machines are still
// created.
func TestSilentMachine(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.guests.silent.Store("orders-b", true)
	p := c.open(func(cfg *model.Config) { cfg.BootTimeout = 50 * time.Millisecond })
	_, err := p.Ensure(t.Context(), modeltest.Cluster(), nil)
	if !errors.Is(err, hostkeys.ErrNone) || !strings.Contains(err.Error(), "orders-b login:") || strings.ContainsAny(err.Error(), "\r\x1b") {
		t.Errorf("%v", err)
	}
	if diff := cmp.Diff(whole, summary(c.project())); diff != "" {
		t.Error(diff)
	}
	if seen, err := p.Observe(t.Context()); err != nil || len(seen) != 3 || len(seen["b"].Stores) != 0 || len(seen["a"].Stores) != 1 {
		t.Errorf("observed %v %v", seen, err)
	}
	c.guests.silent.Delete("orders-b")
	c.ensure(p, modeltest.Cluster())
}

// A machine whose SSH server does not respond is reported with its last serial console output.
func TestUnreachableMachine(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	errNoSSH := errors.New("no SSH server responds")
	p := c.openWith(&reached{failed: errNoSSH})
	_, err := p.Ensure(t.Context(), modeltest.Cluster("a"), nil)
	if !errors.Is(err, errNoSSH) || !strings.Contains(err.Error(), "orders-a login:") {
		t.Errorf("%v", err)
	}
}

// Refreshing fifty nodes takes few calls, because their host keys are pinned.
func TestRefreshIsQuick(t *testing.T) {
	const nodes = 50
	c := newCloud(t, emulator.Config{Quota: map[string]float64{"C3_CPUS": 1000, "INSTANCES": 1000, "SSD_TOTAL_GB": 1e6, "HDB_TOTAL_GB": 1e6, "HDB_TOTAL_IOPS": 1e6, "HDB_TOTAL_THROUGHPUT": 1e6}})
	var names []string
	many := func(cfg *model.Config) {
		cfg.Nodes = map[string]machines.Node{}
		for i := range nodes {
			cfg.Nodes[fmt.Sprintf("n%02d", i)] = machines.Node{Zone: []string{"us-east4-a", "us-west2-b", "us-central1-a"}[i%3]}
		}
		names = cfg.NodeNames()
	}
	p := c.open(many)
	c.ensure(p, modeltest.Cluster(names...))
	before := len(c.Calls())
	began := time.Now()
	q := c.open(many)
	seen, err := q.Observe(t.Context())
	if err != nil || len(seen) != nodes {
		t.Fatalf("%d nodes, %v", len(seen), err)
	}
	first := time.Since(began)
	began = time.Now()
	if _, err := q.Pending(t.Context(), modeltest.Cluster(names...)); err != nil {
		t.Fatal(err)
	}
	t.Logf("refresh %s in %d calls, plan %s", first, len(c.Calls())-before, time.Since(began))
	if calls := len(c.Calls()) - before; calls > 8 {
		t.Errorf("%d calls", calls)
	}
}

// Preflight reports all detectable problems together, with advice, and creates nothing.
func TestPreflight(t *testing.T) {
	for _, tc := range []struct {
		name    string
		project emulator.Config
		change  func(*model.Config)
		cluster func(*platform.Cluster)
		fault   emulator.Fault
		want    []error
		says    []string
	}{
		{name: "good"},
		{name: "no zone", change: func(c *model.Config) { c.Nodes["a"] = machines.Node{Zone: "us-east9-a"} }, want: []error{model.ErrNotFound}, says: []string{"zone us-east9-a of node a"}},
		{name: "machine type", change: func(c *model.Config) { c.MachineType = "c3-standard-5" }, want: []error{errMachineType}, says: []string{"c3-standard-5 in us-west2-a", "c3-standard-5 in us-east4-a"}},
		{name: "image", change: func(c *model.Config) { c.Image = "projects/debian-cloud/global/images/family/debian-99" }, want: []error{model.ErrNotFound}, says: []string{"image projects/debian-cloud/global/images/family/debian-99"}},
		{name: "architecture", change: func(c *model.Config) { c.Image = "projects/debian-cloud/global/images/family/debian-13-arm64" }, want: []error{errArch}},
		{name: "boot mode", change: func(c *model.Config) { c.Image = "projects/old/global/images/old" }, want: []error{errBoot},
			project: emulator.Config{Images: []emulator.PublicImage{{Project: "old", Name: "old", SizeGB: 10}}}},
		{name: "boot disk", change: func(c *model.Config) { c.BootSizeGB = 9 }, want: []error{errImageLarge}},
		{name: "network", change: func(c *model.Config) { c.Network = "none" }, want: []error{model.ErrNotFound}},
		{name: "network of another project", change: func(c *model.Config) { c.Network = "projects/host/global/networks/shared" }, want: []error{errSharedNet}},
		{name: "subnetwork of another region", change: func(c *model.Config) {
			c.Nodes["a"] = machines.Node{Zone: "us-east4-a", Subnetwork: "regions/us-west2/subnetworks/default"}
		}, want: []error{errRegion}},
		{name: "subnetwork", change: func(c *model.Config) { c.Nodes["a"] = machines.Node{Zone: "us-east4-a", Subnetwork: "none"} }, want: []error{model.ErrNotFound}},
		{name: "quota", project: emulator.Config{Quota: map[string]float64{"C3_CPUS": 3, "HDB_TOTAL_GB": 50, "FIREWALLS": 1}}, want: []error{model.ErrQuota},
			says: []string{"C3_CPUS in region us-east4", "HDB_TOTAL_GB in region us-west2", "4 are needed, 3 of 3 are free", "FIREWALLS in the project"}},
		{name: "limits", cluster: func(c *platform.Cluster) { c.SideDisk.SizeBytes = 20 * model.GiB }, want: []error{hardware.ErrSideSmall}},
		{name: "IOPS", change: func(c *model.Config) { c.Stores = []machines.Disk{{Type: "pd-ssd", IOPS: 3000}} }, want: []error{hardware.ErrNotProvisionable}},
		{name: "disks of another series", change: func(c *model.Config) { c.MachineType = "c4-standard-4" }, want: []error{hardware.ErrDiskUnsupported}, says: []string{"pd-ssd on a c4-standard-4", "hyperdisk-balanced, hyperdisk-extreme"}},
		{name: "too few vCPUs for the disk", change: func(c *model.Config) { c.Stores = []machines.Disk{{Type: "hyperdisk-extreme"}} }, want: []error{hardware.ErrFewCPUs}, says: []string{"88 vCPUs or more"}},
		{name: "more disks than the machine supports", change: func(c *model.Config) {
			c.MachineType, c.SideDisk = "c4d-standard-2", machines.Disk{Type: "hyperdisk-balanced"}
		},
			cluster: func(c *platform.Cluster) { c.Stores = slices.Repeat(c.Stores, 3) }, want: []error{errManyDisks}, says: []string{"4, but 5 are needed"}},
		{name: "network card", change: func(c *model.Config) { c.Image = "projects/old/global/images/old" }, want: []error{errNIC},
			project: emulator.Config{Images: []emulator.PublicImage{{Project: "old", Name: "old", SizeGB: 10, UEFI: true, WithoutGVNIC: true}}}},
		{name: "boot disk of the series", change: func(c *model.Config) {
			c.MachineType, c.SideDisk = "c4-standard-4", machines.Disk{Type: "hyperdisk-balanced"}
		}},
		{name: "several problems", change: func(c *model.Config) {
			c.Nodes["a"] = machines.Node{Zone: "us-east9-a"}
			c.Nodes["b"] = machines.Node{Zone: "us-central1-a", MachineType: "n9-standard-4"}
			c.SideDisk = machines.Disk{Type: "pd-balanced", IOPS: 5}
		}, want: []error{model.ErrNotFound, errMachineType, hardware.ErrNotProvisionable}},
		{name: "API disabled", fault: emulator.Fault{HTTP: emulator.AccessNotConfigured(modeltest.Project)}, want: []error{model.ErrDisabled}, says: []string{"gcloud services enable"}},
		{name: "no credentials", project: emulator.Config{Token: "secret"}, want: []error{model.ErrCredentials}, says: []string{"gcloud auth application-default login"}},
		{name: "no project", change: func(c *model.Config) { c.Project = "nobodys" }, want: []error{model.ErrNotFound}, says: []string{"project nobodys"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := newCloud(t, tc.project)
			if tc.fault.HTTP != nil {
				c.Inject(tc.fault)
			}
			change := tc.change
			if change == nil {
				change = func(*model.Config) {}
			}
			cl := modeltest.Cluster()
			if tc.cluster != nil {
				tc.cluster(&cl)
			}
			err := c.open(change).Preflight(t.Context(), cl)
			if (err == nil) != (len(tc.want) == 0) {
				t.Fatalf("%v", err)
			}
			for _, want := range tc.want {
				if !errors.Is(err, want) {
					t.Errorf("%v, want %v", err, want)
				}
			}
			for _, says := range tc.says {
				if !strings.Contains(err.Error(), says) {
					t.Errorf("%v, want it to contain %q", err, says)
				}
			}
			for _, call := range c.Calls() {
				if verb := call.Method[strings.LastIndexByte(call.Method, '.')+1:]; !slices.Contains([]string{"get", "list", "aggregatedList", "getFromFamily"}, verb) {
					t.Errorf("it called %s", call.Method)
				}
			}
		})
	}
}

// A machine whose series does not support persistent disks boots from a Hyperdisk.
func TestSeriesWithoutPersistentDisks(t *testing.T) {
	for _, kind := range []string{"c4-standard-4", "c4d-standard-4"} {
		c := newCloud(t, emulator.Config{})
		p := c.open(func(c *model.Config) { c.MachineType, c.SideDisk = kind, machines.Disk{Type: "hyperdisk-balanced"} })
		c.ensure(p, modeltest.Cluster("a"))
		c.settled(p, modeltest.Cluster("a"))
	}
}

// A bare metal machine can be created, although it does not support live migration.
func TestBareMetal(t *testing.T) {
	c := newCloud(t, emulator.Config{Quota: map[string]float64{"C3_CPUS": 200}})
	c.ensure(c.open(func(c *model.Config) { c.MachineType = "c3-standard-192-metal" }), modeltest.Cluster("a"))
}

// Package ssh accepts the addresses and host keys that were looked up, and provides a dialer for the agents.
func TestReachedBySSH(t *testing.T) {
	c := newLenientCloud(t, emulator.Config{})
	external := func(cfg *model.Config) { cfg.External = true }
	c.ensure(c.open(external), modeltest.Cluster("a"))
	p := c.open(external)
	var got ssh.Config
	p.cfg.Connect = func(s ssh.Config) (model.Connected, error) {
		got = s
		return ssh.New(s)
	}
	if _, err := p.lookUpMachines(t.Context()); err != nil {
		t.Fatal(err)
	}
	n := got.Nodes["a"]
	if !strings.HasPrefix(n.Address, "198.18.") || !strings.HasPrefix(n.ClusterAddress, "10.") || n.User != "ops" || !slices.Equal(n.HostKeys, []string{modeltest.HostKeyType + " " + modeltest.HostKey}) {
		t.Errorf("%+v", n)
	}
	if _, ok := p.knownCommunicator("a").(agentDialer); !ok {
		t.Errorf("%T does not dial agents", p.knownCommunicator("a"))
	}
	// Concurrent requests for a node without a machine share one lookup.
	before := len(c.Calls())
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			if _, err := p.Node("z").DialContext(t.Context(), "tcp", "127.0.0.1:8500"); !errors.Is(err, errNotReachable) {
				t.Errorf("%v", err)
			}
			if _, err := p.Node("z").Agent().Status(t.Context()); !errors.Is(err, problem.ErrAgentUnreachable) {
				t.Errorf("%v", err)
			}
		})
	}
	wg.Wait()
	if n := len(c.Calls()) - before; n != 6 { // two of them search by name for the nodes b and c
		t.Errorf("%d calls", n)
	}
}

// Each node's disks fit its own series, and an import finds the type as it was configured.
func TestDiskTypesFollowSeries(t *testing.T) {
	for configured, want := range map[string][]string{"": {"pd-balanced", "hyperdisk-balanced"}, "ssd": {"pd-ssd", "hyperdisk-balanced"}} {
		c := newCloud(t, emulator.Config{})
		c.ensure(c.open(func(c *model.Config) {
			c.Stores, c.SideDisk = []machines.Disk{{Type: configured}}, machines.Disk{Type: configured}
			c.Nodes["a"] = machines.Node{Zone: "us-east4-a", MachineType: "n2-standard-4"}
			c.Nodes["b"] = machines.Node{Zone: "us-east4-a", MachineType: "n4d-standard-4"}
		}), modeltest.Cluster("a", "b"))
		for i, node := range []string{"a", "b"} {
			for _, d := range c.project().Node(node).Disks {
				if d.Role() != model.BootRole && d.Kind.Type != want[i] {
					t.Errorf("%q: disk %s is %s, want %s", configured, d.Name, d.Kind.Type, want[i])
				}
			}
		}
		found, err := c.unconfigured().Find(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if data, side := found.Machines.Stores[0].Type, found.Machines.SideDisk.Type; data != configured || side != configured {
			t.Errorf("%q is imported as %q and %q", configured, data, side)
		}
	}
}

// An import reconstructs the cluster's configuration, so that its plan is empty.
func TestFind(t *testing.T) {
	c := newLenientCloud(t, emulator.Config{})
	if f, err := c.open().Find(t.Context()); f != nil || err != nil {
		t.Fatalf("found %+v %v", f, err)
	}
	cl := modeltest.Cluster()
	cl.Stores = append(cl.Stores, platform.Disk{SizeBytes: 30 * model.GiB, FileSystem: "xfs"})
	c.ensure(c.open(func(cfg *model.Config) {
		cfg.Tags, cfg.External, cfg.DeletionProtection, cfg.ByServiceAccount = []string{"db"}, true, true, true
		cfg.KMSKey = emulator.Key
		cfg.Stores = append(cfg.Stores, machines.Disk{Type: "pd-ssd"})
		cfg.Nodes["b"] = machines.Node{Zone: "us-central1-b", MachineType: "c3-standard-8"}
	}), cl)
	at, err := Open(model.Place{Project: modeltest.Project, Cluster: "orders", API: model.API{Endpoint: c.url}})
	if err != nil {
		t.Fatal(err)
	}
	f, err := at.Find(t.Context())
	if err != nil || f == nil {
		t.Fatalf("found %+v %v", f, err)
	}
	if f.Cluster.ID != modeltest.ClusterID || f.Machines.KMSKey != emulator.Key || f.Machines.Nodes["b"].Zone != "us-central1-b" || f.Cluster.Ports.HTTPS != 8501 || f.Cluster.Stores[1].SizeBytes != 30*model.GiB {
		t.Errorf("found %+v", f)
	}
	p, err := at.For(f.Machines)
	if err != nil {
		t.Fatal(err)
	}
	c.settled(p, f.Cluster)
	if _, err := at.Ensure(t.Context(), f.Cluster, nil); !errors.Is(err, errNoMachineConfig) {
		t.Errorf("Ensure without a machine configuration: %v", err)
	}
}

// Missing default credentials are reported with advice.
func TestNoCredentials(t *testing.T) {
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", t.TempDir()+"/none.json")
	p, err := New(modeltest.Config())
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	err = p.Preflight(t.Context(), modeltest.Cluster())
	if !errors.Is(err, model.ErrCredentials) || !strings.Contains(err.Error(), "gcloud auth application-default login") {
		t.Errorf("%v", err)
	}
}
