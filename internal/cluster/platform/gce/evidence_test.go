// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/clustertest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const (
	testOwnerID = "word"
	testBackup  = "gs://backups/orders"
)

// deployment is a protected cluster in an emulated project. Its agents report that no engine runs, so that only the project
// shows that it has data.
type deployment struct {
	*cloud
	want    spec.Cluster
	changes []func(*model.Config)
	agent   *clustertest.Agent
	on      *reached
	api     *google // for changes by other tools
}

// deploy creates a cluster with the given servers. If released is set, it creates the resources as release 0.2 did.
func deploy(t *testing.T, project emulator.Config, released bool, servers []string, changes ...func(*model.Config)) *deployment {
	t.Helper()
	return deployIn(t, newCloud, project, released, servers, changes...)
}

func deployIn(t *testing.T, start func(*testing.T, emulator.Config) *cloud, project emulator.Config, released bool, servers []string, changes ...func(*model.Config)) *deployment {
	t.Helper()
	project.Zones = []string{"us-east4-a", "us-east4-b", "us-central1-a", "us-west2-a"}
	d := &deployment{cloud: start(t, project), agent: &clustertest.Agent{}}
	d.engineIs(agentapi.EngineFailed)
	agents := httptest.NewServer(agentapi.Handler(d.agent))
	t.Cleanup(agents.Close)
	d.on, d.api = &reached{agent: agents.Listener.Addr().String()}, d.google()
	d.want = spec.Cluster{Name: "orders", Location: spec.Location{Project: modeltest.Project, Cluster: "orders"},
		Ports: modeltest.Cluster().Ports, Stores: []spec.Store{{SizeGB: 100}}, SideDiskGB: 25, Protected: true, Cloud: &model.Machines{}, Nodes: map[string]spec.Node{}}
	for _, name := range servers {
		d.want.Nodes[name] = spec.Node{Voter: true}
	}
	d.changes = append([]func(*model.Config){func(c *model.Config) {
		c.DeletionProtection, c.API.RetryFor = true, time.Millisecond
		maps.DeleteFunc(c.Nodes, func(name string, _ machines.Node) bool { return !slices.Contains(servers, name) })
	}}, changes...)
	p, cl := d.platform(), d.want.Platform(modeltest.ClusterID, "", nil)
	cl.Ownership = &platform.Ownership{OwnerID: testOwnerID, Protected: true, Revision: 1}
	if released {
		want := p.cfg.Want(cl, p.cfg.NetworkPath())
		for i := range want.Nodes {
			n := &want.Nodes[i]
			n.Instance.Origin, n.ChoosesKeys = model.Origin{}, true
			delete(n.Instance.Metadata, model.MetaBlockKeys)
			for k := range n.Disks {
				n.Disks[k].Origin = model.Origin{}
			}
		}
		if _, err := p.converge(t.Context(), modeltest.ClusterID, func(have model.Observed) (model.Plan, error) { return model.PlanFor(want, have) }); err != nil {
			t.Fatal(err)
		}
	}
	d.ensure(p, cl)
	return d
}

func (d *deployment) engineIs(state string) {
	d.agent.Set(func(s *agentapi.Status) { s.Engine.State = state })
}

func (d *deployment) platform(more ...func(*model.Config)) *Platform {
	return d.openWith(d.on, slices.Concat(d.changes, more)...)
}

// cluster returns the cluster as a Terraform state describes it, with all nodes known to exist.
func (d *deployment) cluster() platform.Cluster {
	known := map[string]bool{}
	for name := range d.want.Nodes {
		known[name] = true
	}
	return d.want.Platform(modeltest.ClusterID, "", known)
}

// rebuild runs the apply of a plan that has found a total loss. It ends before anything is installed on the machines.
func (d *deployment) rebuild(p *Platform, from string) error {
	w := &run.Apply{Platform: untilEnsure{p}, ID: modeltest.ClusterID, Want: d.want, Step: func(string, ...any) {}}
	w.Want.RestoreFrom = from
	return w.Rebuild(d.t.Context(), testOwnerID)
}

var errProvided = errors.New("the machines and disks are provided")

type untilEnsure struct{ *Platform }

func (p untilEnsure) Ensure(ctx context.Context, c platform.Cluster, progress func(string)) (map[string]platform.Machine, error) {
	if _, err := p.Platform.Ensure(ctx, c, progress); err != nil {
		return nil, err
	}
	return nil, errProvided
}

// apply makes the platform's calls of a refresh, a plan and an apply. It is more reckless than the provider: it continues
// after errors, approves every stop, and with restore_from also applies a stale plan for a total loss.
func (d *deployment) apply(what string, restore bool) (planned []string, err error) {
	ctx, p, cl := d.t.Context(), d.platform(), d.cluster()
	defer func() { _ = p.Close() }()
	if _, id, ok, err := p.Adopt(ctx); err == nil && (!ok || id != modeltest.ClusterID) {
		d.t.Errorf("%s: the cluster is not found", what)
	}
	if loss, _ := p.Loss(ctx, modeltest.ClusterID); loss != nil {
		d.t.Errorf("%s: the data counts as lost, which also lifts the deletion protection", what)
	}
	pending, planErr := p.Pending(ctx, cl)
	if restore {
		if err := d.rebuild(p, testBackup); errors.Is(err, errProvided) {
			d.t.Errorf("%s: the cluster was rebuilt", what)
		}
	}
	protectErr := (&run.Apply{Platform: p, ID: modeltest.ClusterID, Want: d.want}).Protect(ctx, testOwnerID)
	_, ensureErr := ensureAll(ctx, p, cl, nil)
	return pending.Lines(), errors.Join(planErr, protectErr, ensureErr, p.Clean(ctx, cl, nil))
}

// labels returns the labels of all instances and disks, by collection/name.
func (d *deployment) labels() map[string]map[string]string {
	d.t.Helper()
	l, err := d.api.List(d.t.Context(), "")
	if err != nil {
		d.t.Fatal(err)
	}
	all := map[string]map[string]string{}
	for _, i := range l.Instances {
		all["instances/"+i.Name] = i.Labels
	}
	for _, disk := range l.Disks {
		all["disks/"+disk.Name] = disk.Labels
	}
	return all
}

// relabel edits the labels of resources, as another tool does.
func (d *deployment) relabel(edit func(map[string]string), resources ...string) {
	d.t.Helper()
	l, err := d.api.List(d.t.Context(), "")
	for _, i := range l.Instances {
		if i.Labels = model.With(i.Labels); slices.Contains(resources, "instances/"+i.Name) {
			edit(i.Labels)
			err = errors.Join(err, d.api.Act(d.t.Context(), model.Config{}, model.Action{Do: model.SetLabels, Name: i.Name, Instance: i}))
		}
	}
	for _, disk := range l.Disks {
		if disk.Labels = model.With(disk.Labels); slices.Contains(resources, "disks/"+disk.Name) {
			edit(disk.Labels)
			err = errors.Join(err, d.api.Act(d.t.Context(), model.Config{}, model.Action{Do: model.LabelDisks, Name: disk.Name, Disk: disk}))
		}
	}
	if err != nil {
		d.t.Fatal(err)
	}
}

func replaceLabels(labels map[string]string) {
	clear(labels)
	labels["cost-center"] = "42"
}

// harmless fails the test if a machine or disk was deleted or stopped since the last call.
func (d *deployment) harmless(what string) {
	d.t.Helper()
	for _, call := range d.Calls() {
		if strings.HasSuffix(call.Method, ".delete") || strings.HasSuffix(call.Method, ".stop") || len(call.Violations) > 0 {
			d.t.Fatalf("%s: %s %s %v", what, call.Method, call.Name, call.Violations)
		}
	}
	d.ForgetCalls()
}

func onSSD(c *model.Config) {
	c.Nodes["a"] = machines.Node{Zone: "us-east4-a", MachineType: "n2-standard-4", DataDisk: "local-ssd"}
}

// TestEvidenceSweep removes each label, hides each resource from its listing and fails each read, one at a time, with and
// without restore_from. No apply deletes or stops anything, and all labels are restored.
func TestEvidenceSweep(t *testing.T) {
	for _, layout := range []struct {
		name     string
		released bool
		servers  []string
		changes  []func(*model.Config)
		short    bool
	}{
		{name: "one server of a release", released: true, servers: []string{"a"}, short: true},
		{name: "one server", servers: []string{"a"}},
		{name: "local SSD", released: true, servers: []string{"a"}, changes: []func(*model.Config){onSSD}},
		{name: "three servers", servers: []string{"a", "b", "c"}, changes: []func(*model.Config){onSSD}},
	} {
		if !tier.Has(tier.Long) && !layout.short {
			continue
		}
		t.Run(layout.name, func(t *testing.T) {
			d := deploy(t, emulator.Config{}, layout.released, layout.servers, layout.changes...)
			intact := d.labels()
			resources := sortedKeys(intact)
			cases := 0
			// try calls damage, applies, and checks the result. If sampled is set, a short test run skips most such
			// cases.
			try := func(what string, sampled bool, damage func(), check func(planned []string, err error)) {
				cases++
				for i, restore := range []bool{true, false} {
					if !tier.Has(tier.Long) && (sampled && cases%8 != 0 || (cases/8+i)%2 == 1) {
						continue
					}
					what := fmt.Sprintf("%s, restore_from %t", what, restore)
					damage()
					planned, err := d.apply(what, restore)
					d.ClearFaults()
					d.Unlist()
					d.harmless(what)
					check(planned, err)
				}
			}
			repaired := func(what string, drift bool) func([]string, error) {
				return func(planned []string, err error) {
					if err != nil || drift != (len(planned) > 0) {
						t.Fatalf("%s: planned %q: %v", what, planned, err)
					}
					now := d.labels()
					for r, labels := range now { // a restored ownership label starts with a new revision, so ignore the revision
						delete(labels, "cost-center") // the other tool's label stays
						if h := model.ParseOwnership(labels[model.LabelOwnership]); h != nil && h.OwnerID == testOwnerID && h.Protected {
							labels[model.LabelOwnership] = intact[r][model.LabelOwnership]
						}
					}
					if diff := cmp.Diff(intact, now); diff != "" {
						t.Fatalf("%s: labels (-before +after): %s", what, diff)
					}
				}
			}
			for _, r := range resources {
				for _, key := range sortedKeys(intact[r]) {
					what := r + " without " + key
					only := key == model.LabelOwnership && len(layout.servers) == 1 && len(layout.changes) > 0 // no other disk has the ownership label
					record := key == "holdfast-labels-1"                                                       // restored, but not drift: earlier releases did not write it
					try(what, true, func() { d.relabel(func(l map[string]string) { delete(l, key) }, r) }, repaired(what, !only && !record))
				}
				try(r+" relabelled", false, func() { d.relabel(replaceLabels, r) }, repaired(r+" relabelled", true))
				try(r+" unlisted", false, func() { d.Unlist(r) }, repaired(r+" unlisted", false))
			}
			try("all relabelled", false, func() { d.relabel(replaceLabels, resources...) }, repaired("all relabelled", true))
			try("all unlisted", false, func() { d.Unlist(resources...) }, repaired("all unlisted", false))
			anything := func([]string, error) {}
			try("address unlisted", true, func() { d.Unlist("addresses/holdfast-orders-a") }, anything)
			try("zone out", true, func() { d.SetOut("us-east4-a", true) }, func([]string, error) { d.SetOut("us-east4-a", false) })

			// Fail each read while the data is unlisted, so that the reads that search for it by name are failed too.
			hide := func() { d.Unlist("disks/orders-a-data-1", "instances/orders-a") }
			hide()
			_, _ = d.apply("unlisted", true)
			counts := d.Count(func(call emulator.Call) string { return call.Method })
			for _, method := range sortedKeys(counts) {
				for n := range counts[method] {
					if !reads(method) {
						continue
					}
					fault := emulator.Fault{Method: method, Call: n + 1, HTTP: emulator.Forbidden(method, "")}
					if n%2 == 1 {
						fault.HTTP = emulator.BackendError(503)
					}
					try(fmt.Sprintf("call %d of %s fails", n+1, method), true, func() { hide(); d.Inject(fault) }, anything)
				}
			}
			t.Logf("%d cases", cases)
		})
	}
}

// strike deletes the data disk of node a, and leaves its machine running.
func (d *deployment) strike() {
	d.t.Helper()
	machine := model.Instance{Zone: "us-east4-a"}
	err := errors.Join(d.api.Act(d.t.Context(), model.Config{}, model.Action{Do: model.DetachDisk, Name: "orders-a", Instance: machine, Attachment: model.Attachment{Device: model.DataRole(0)}}),
		d.api.removeDisk(d.t.Context(), machine.Zone, "orders-a-data-1"))
	if err != nil {
		d.t.Fatal(err)
	}
	d.ForgetCalls()
}

// TestRebuildChecksFirst loses the only data disk. Its machine is deleted only if it has no data and can be created again.
func TestRebuildChecksFirst(t *testing.T) {
	// The quota has no room for a second machine.
	d := deploy(t, emulator.Config{Quota: map[string]float64{"C3_CPUS": 4, "INSTANCES": 1}}, false, []string{"a"})
	d.strike()
	refused := func(want error, changes ...func(*model.Config)) {
		t.Helper()
		d.refuses(func() error { return d.rebuild(d.platform(changes...), testBackup) }, want)
	}
	for _, state := range []string{"", agentapi.EngineStarting, agentapi.EngineRunning} {
		d.engineIs(state)
		refused(model.ErrUnconfirmed)
	}
	d.refuses(func() error { _, err := d.platform().Pending(t.Context(), d.cluster()); return err }, model.ErrUnconfirmed)
	d.engineIs(agentapi.EngineFailed)
	d.refuses(func() error { return d.rebuild(d.openWith(&reached{}, d.changes...), testBackup) }, model.ErrUnconfirmed)
	refused(model.ErrNotFound, func(c *model.Config) { c.Image = modeltest.Debian + "0" })
	refused(errMachineType, func(c *model.Config) { c.MachineType = "c3-standard-5" })
	refused(model.ErrQuota, func(c *model.Config) { c.MachineType = "c3-standard-8" })
	refused(model.ErrNotFound, func(c *model.Config) { c.Nodes["a"] = machines.Node{Zone: "us-east4-a", Subnetwork: "none"} })
	refused(model.ErrUnknownAccount, func(c *model.Config) { c.ServiceAccount = "nobody@holdfast-test.iam.gserviceaccount.com" })
	d.Deny(modeltest.Project, "iam.serviceAccounts.actAs")
	refused(model.ErrPermission)
	d.Deny(modeltest.Project)
	if err := d.rebuild(d.platform(), t.TempDir()+"/missing.snap"); err == nil || errors.Is(err, errProvided) {
		t.Errorf("without the snapshot: %v", err)
	}
	d.harmless("without the snapshot")
	if err := d.rebuild(d.platform(), "file:///mnt"); !errors.Is(err, run.ErrBackupsOnRemains) {
		t.Errorf("from a directory of the server: %v", err)
	}
	d.want.Backup = &options.Backup{Destination: "file:///mnt"}
	if err := d.rebuild(d.platform(), testBackup); !errors.Is(err, run.ErrBackupsOnRemains) {
		t.Errorf("with backups in a directory of the server: %v", err)
	}
	d.want.Backup = nil
	d.harmless("with backups on the server")
	if err := d.rebuild(d.platform(), testBackup); !errors.Is(err, errProvided) {
		t.Fatal(err)
	}
	d.settled(d.platform(), d.cluster())
}

// TestReplacementChecksFirst changes the image with credentials that cannot create the new machine, or cannot be tested.
func TestReplacementChecksFirst(t *testing.T) {
	withoutIAM := emulator.Config{Services: []string{emulator.ComputeAPI, emulator.ResourceManagerAPI}}
	withoutManager := emulator.Config{Services: []string{emulator.ComputeAPI, emulator.IAMAPI}}
	for name, tc := range map[string]struct {
		project emulator.Config
		denied  string
		skip    bool
		want    error
	}{
		"actAs":                     {denied: "iam.serviceAccounts.actAs", want: model.ErrPermission},
		"actAs without the IAM API": {project: withoutIAM, denied: "iam.serviceAccounts.actAs", want: errUntested},
		"granted on the project":    {project: withoutIAM},
		"untested":                  {project: withoutManager, want: errUntested},
		"test skipped":              {project: withoutManager, skip: true},
	} {
		t.Run(name, func(t *testing.T) {
			d := deploy(t, tc.project, false, []string{"a"})
			d.Deny(modeltest.Project, tc.denied)
			p := d.platform(func(c *model.Config) { c.BootDisk, c.API.SkipPermissionCheck = "pd-ssd", tc.skip })
			replace := func() error { return p.Stop(t.Context(), d.cluster(), "a", nil) }
			if tc.want != nil {
				d.refuses(func() error { _, err := p.Stops(t.Context(), d.cluster(), nil); return err }, tc.want)
				d.refuses(replace, tc.want)
			} else if err := replace(); err != nil {
				t.Fatal(err)
			}
		})
	}
}

// TestPrivateImageIsCheckedFirst changes to an image that the credentials can read, but may not be allowed to use.
func TestPrivateImageIsCheckedFirst(t *testing.T) {
	const project, use, list = "acme-images", "compute.images.useReadOnly", "compute.images.list"
	private := emulator.PublicImage{Project: project, Name: "base-1", Family: "base", SizeGB: 10, Architecture: "X86_64", UEFI: true}
	d := deploy(t, emulator.Config{Images: []emulator.PublicImage{private}}, false, []string{"a"})
	p := d.platform(func(c *model.Config) { c.Image = "projects/" + project + "/global/images/family/base" })
	replace := func() error { return p.Stop(t.Context(), d.cluster(), "a", nil) }
	d.Deny(project, use)
	d.refuses(replace, model.ErrPermission, use)
	d.Deny(project, use, list)
	d.refuses(replace, errUntested)
	d.Deny(project, list)
	if err := replace(); err != nil {
		t.Fatal(err)
	}
}

// TestUnprovenDisk covers a detached disk that an earlier release created and that has lost its labels. It is neither
// adopted nor counted as lost.
func TestUnprovenDisk(t *testing.T) {
	d := deploy(t, emulator.Config{}, true, []string{"a"})
	const data = "disks/orders-a-data-1"
	if err := d.api.Act(t.Context(), model.Config{}, model.Action{Do: model.DetachDisk, Name: "orders-a", Instance: model.Instance{Zone: "us-east4-a"}, Attachment: model.Attachment{Device: model.DataRole(0)}}); err != nil {
		t.Fatal(err)
	}
	d.relabel(replaceLabels, data)
	d.refuses(func() error { return d.rebuild(d.platform(), testBackup) }, model.ErrUnconfirmed, model.LabelCluster+"="+modeltest.ClusterID)
	d.refuses(func() error { _, err := d.apply("unproven", false); return err }, model.ErrTaken, model.LabelCluster+"="+modeltest.ClusterID)
	d.relabel(func(l map[string]string) { l[model.LabelCluster] = modeltest.ClusterID }, data)
	if _, err := d.apply("claimed", true); err != nil {
		t.Fatal(err)
	}
	d.settled(d.platform(), d.cluster())
	d.harmless("claimed")

	d.relabel(replaceLabels, sortedKeys(d.labels())...)
	if err := d.unconfigured().Destroy(t.Context(), modeltest.ClusterID, nil); err != nil || len(d.labels()) > 0 {
		t.Errorf("a destroy without labels left %v: %v", sortedKeys(d.labels()), err)
	}
}

// TestUnprotectWithoutLabels lowers the protection without a configuration, as the provider does if the cluster cannot be applied.
func TestUnprotectWithoutLabels(t *testing.T) {
	d := deploy(t, emulator.Config{}, false, []string{"a"})
	d.relabel(replaceLabels, sortedKeys(d.labels())...)
	p := d.unconfigured()
	if err := (&run.Apply{Platform: p, ID: modeltest.ClusterID}).Protect(t.Context(), testOwnerID); err != nil {
		t.Fatal(err)
	}
	if ownership, err := p.Ownership(t.Context(), modeltest.ClusterID); err != nil || ownership == nil || ownership.Foreign(testOwnerID) || ownership.Protected {
		t.Errorf("the ownership record is %+v: %v", ownership, err)
	}
}

// TestLostMetadata checks that a machine is not replaced because the record of its image is missing.
func TestLostMetadata(t *testing.T) {
	d := deploy(t, emulator.Config{}, true, []string{"a"}, onSSD)
	i := d.project().Instances[0]
	delete(i.Metadata, model.MetaImage)
	if err := d.api.Act(t.Context(), model.Config{}, model.Action{Do: model.SetMetadata, Name: i.Name, Instance: i}); err != nil {
		t.Fatal(err)
	}
	if _, err := d.apply("metadata", false); err != nil || d.project().Instances[0].Metadata[model.MetaImage] != modeltest.Debian {
		t.Errorf("the metadata is not restored: %v", err)
	}
	d.harmless("metadata")
}
