// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"strings"
	"testing"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/iam"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

const hostProject = "example.com:acme-host"

// shared puts the nodes into the subnetworks of hostProject.
func shared(c *model.Config) {
	c.Network = "projects/" + hostProject + "/global/networks/default"
	for name, n := range c.Nodes {
		n.Subnetwork = "default"
		c.Nodes[name] = n
	}
}

// unconfigured returns the platform that a destroy or an import has.
func (c *cloud) unconfigured() *Platform {
	c.t.Helper()
	p, err := Open(c.open().cfg.Place)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { _ = p.Close() })
	return p
}

func (c *cloud) hostRules() []model.Firewall {
	c.t.Helper()
	rules, err := c.google().ListFirewalls(c.t.Context(), hostProject, modeltest.Config().RuleNames())
	if err != nil {
		c.t.Fatal(err)
	}
	return rules
}

// refuses checks that the function do fails with an error of the given class that contains all the words, and that it
// starts no operation.
func (c *cloud) refuses(do func() error, class error, words ...string) {
	c.t.Helper()
	c.ForgetCalls()
	err := do()
	if !errors.Is(err, class) {
		c.t.Fatalf("got %v, want %v", err, class)
	}
	for _, w := range words {
		if !strings.Contains(err.Error(), w) {
			c.t.Errorf("%q is not in: %v", w, err)
		}
	}
	for _, call := range c.Calls() {
		if call.Operation != "" {
			c.t.Errorf("it called %s for %s", call.Method, call.Name)
		}
	}
}

func (c *cloud) applying(p *Platform) func() error {
	return func() error {
		_, err := ensureAll(c.t.Context(), p, modeltest.Cluster(), nil)
		return err
	}
}

func TestSharedVPC(t *testing.T) {
	for name, change := range map[string]func(*model.Config){
		"network and names": shared,
		"subnetwork paths": func(c *model.Config) {
			c.Network = ""
			for name, n := range c.Nodes {
				n.Subnetwork = "projects/" + hostProject + "/regions/" + model.RegionOf(n.Zone) + "/subnetworks/default"
				c.Nodes[name] = n
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud(t, emulator.Config{Host: hostProject})
			c.Deny(hostProject, "compute.networks.get")
			p, cl := c.open(change), modeltest.Cluster()
			if err := p.Preflight(t.Context(), cl); err != nil {
				t.Fatal(err)
			}
			c.ensure(p, cl)
			c.settled(p, cl)
			if rules, reserved := c.hostRules(), c.project().Reserved; len(rules) != 2 || len(reserved) != 3 {
				t.Errorf("rules %v, addresses %v", rules, reserved)
			}
			found, err := c.unconfigured().Find(t.Context())
			if err != nil || len(found.Machines.SSHRanges) != 1 || model.ProjectOf(found.Machines.Network) != hostProject {
				t.Errorf("an import finds %+v, %v", found, err)
			}
			if err := c.unconfigured().Destroy(t.Context(), modeltest.ClusterID, nil); err != nil {
				t.Fatal(err)
			}
			if rules, left := c.hostRules(), summary(c.project()); len(rules)+len(left) > 0 {
				t.Errorf("left behind: %v, %v", rules, left)
			}
		})
	}
}

func TestSharedVPCRefusals(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	preflight := func() error { return c.open(shared).Preflight(t.Context(), modeltest.Cluster()) }
	c.refuses(func() error {
		f := &preflightRun{p: c.open(shared), ctx: t.Context()}
		return f.checkShared(hostProject)
	}, errNotAttached, "associated-projects add holdfast-test --host-project "+hostProject)

	c = newCloud(t, emulator.Config{Host: hostProject})
	c.Deny(hostProject, "compute.firewalls.list")
	c.refuses(preflight, model.ErrPermission, "host project "+hostProject, "gce.manage_firewall = false")
	c.Deny(hostProject, "compute.subnetworks.get")
	c.refuses(preflight, model.ErrPermission, "roles/compute.networkUser")
	c.Deny(hostProject, "compute.firewalls.create", "compute.subnetworks.use")
	c.refuses(c.applying(c.open(shared)), model.ErrPermission, "compute.firewalls.create on projects/"+hostProject+";",
		"compute.subnetworks.use on projects/"+hostProject+"/regions/us-east4/subnetworks/default", "gce.manage_firewall = false")

	// A cluster of the same name in another service project is neither adopted nor changed.
	c.Deny(hostProject)
	other := model.Firewall{Name: "holdfast-orders-nodes", Network: "projects/" + hostProject + "/global/networks/default", Direction: "INGRESS",
		Protocols: []string{"tcp"}, Description: model.OwnerLine("another-id") + model.LineProject + "acme-staging"}
	if err := c.google().Act(t.Context(), model.Config{}, model.Action{Do: model.CreateFirewall, Name: other.Name, Firewall: other}); err != nil {
		t.Fatal(err)
	}
	if _, id, _, err := c.open(shared).Adopt(t.Context()); id != "" || err != nil {
		t.Errorf("adopted %q, %v", id, err)
	}
	c.refuses(preflight, model.ErrTaken, "firewall rule holdfast-orders-nodes")
}

func TestUnmanagedFirewall(t *testing.T) {
	c := newCloud(t, emulator.Config{Host: hostProject})
	c.Deny(hostProject, "compute.firewalls.list", "compute.firewalls.create", "compute.networks.get")
	c.Deny(modeltest.Project, "compute.firewalls.list")
	p, cl := c.open(shared, func(c *model.Config) { c.UnmanagedFirewall = true }), modeltest.Cluster()
	if err := p.Preflight(t.Context(), cl); err != nil {
		t.Fatal(err)
	}
	const rules = "tcp/udp 8300, 8501 from holdfast-orders to holdfast-orders; tcp 22 from 203.0.113.0/24 to holdfast-orders"
	if notices := p.Notices(t.Context(), cl, nil); len(notices) != 1 || !strings.HasSuffix(notices[0].Why, rules) {
		t.Errorf("the first plan: %v", notices)
	}
	c.ensure(p, cl)
	c.settled(p, cl)
	if notices := p.Notices(t.Context(), cl, nil); len(notices) > 0 {
		t.Errorf("the next plan: %v", notices)
	}
	if found, err := c.unconfigured().Find(t.Context()); err != nil || !found.Machines.UnmanagedFirewall {
		t.Errorf("an import finds %+v, %v", found, err)
	}
	if err := c.unconfigured().Destroy(t.Context(), modeltest.ClusterID, nil); err != nil {
		t.Fatal(err)
	}
	c.Deny(hostProject)
	c.Deny(modeltest.Project)
	if rules, left := c.hostRules(), summary(c.project()); len(rules)+len(left) > 0 {
		t.Errorf("left behind: %v, %v", rules, left)
	}
}

// Without the checks, the creation leaves disks, the change leaves a stopped machine, and the destroy deletes the machines.
func TestMissingPermissionChangesNothing(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(), modeltest.Cluster()
	c.Deny(modeltest.Project, "compute.instances.create")
	if notices := p.Notices(t.Context(), cl, nil); len(notices) != 1 || !strings.Contains(notices[0].Why, "compute.instances.create") {
		t.Errorf("the plan: %v", notices)
	}
	c.refuses(c.applying(p), model.ErrPermission, "compute.instances.create on projects/holdfast-test", "Grant these permissions")

	c.Deny(modeltest.Project, "compute.instances.start", "compute.disks.delete", string(iam.UseExternalIP))
	c.ensure(p, cl)
	c.refuses(c.applying(c.open(func(c *model.Config) { c.MachineType, c.Tags = "c3-standard-8", []string{"db"} })), model.ErrPermission, "compute.instances.start")
	c.refuses(func() error { return c.unconfigured().Destroy(t.Context(), modeltest.ClusterID, nil) }, model.ErrPermission, "compute.disks.delete")
}

func TestPermissionsAreNotAlwaysTested(t *testing.T) {
	for _, skip := range []bool{true, false} {
		var project emulator.Config
		if !skip {
			project.Services = []string{emulator.ComputeAPI, emulator.IAMAPI}
		}
		c := newCloud(t, project)
		c.Deny(modeltest.Project, "compute.disks.use") // as if it were granted with a condition
		c.ensure(c.open(func(c *model.Config) { c.API.SkipPermissionCheck = skip }), modeltest.Cluster("a"))
	}
}

func TestFailingProxyChangesNothing(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	cl := modeltest.Cluster("a")
	c.ensure(c.open(), cl)
	cl.Nodes[0].Known = true
	through := func(change func(*model.Config)) func() error {
		p := c.open(change, func(c *model.Config) {
			c.Access.Proxy = sshhost.ProxyCommand{"sh", "-c", `echo "4033: not authorized for $0" >&2; exit 1`, "{project}/{zone}/{instance}"}
		})
		p.cfg.Connect = func(c ssh.Config) (model.Connected, error) { return ssh.New(c) }
		return func() error {
			_, err := p.Stops(t.Context(), cl, nil)
			return err
		}
	}
	c.refuses(through(func(c *model.Config) { c.Labels = nil }), sshhost.ErrProxy, "not authorized for holdfast-test/us-east4-a/orders-a", "35.235.240.0/20")
	if err := through(func(c *model.Config) { c.SSHRanges = []string{"35.235.240.0/20"} })(); err != nil {
		t.Errorf("the remedy is refused: %v", err)
	}
}

func TestBucketNotices(t *testing.T) {
	c := newCloud(t, emulator.Config{NAT: []string{"us-west2"}})
	c.outOfBand("subnetworks.insert", func(g *google, ctx context.Context, id *string) (*computeapi.Operation, error) {
		return g.subnetworks.Insert(ctx, &computepb.InsertSubnetworkRequest{Project: modeltest.Project, Region: "us-east4", RequestId: id, SubnetworkResource: &computepb.Subnetwork{
			Name: new("private"), Network: new("global/networks/default"), IpCidrRange: new("10.9.0.0/24"), PrivateIpGoogleAccess: new(true)}})
	})
	isolated, private, nat := machines.Node{Zone: "us-east4-a"}, machines.Node{Zone: "us-east4-a", Subnetwork: "private"}, machines.Node{Zone: "us-west2-a"}
	backup, readOnly := Bucket{URL: "gs://b/p", Write: true}, []string{"https://www.googleapis.com/auth/devstorage.read_only"}
	for name, tc := range map[string]struct {
		node     machines.Node
		bucket   Bucket
		external bool
		scopes   []string
		deny     string
		want     []string
	}{
		"no route":                {node: isolated, bucket: backup, want: []string{"Backups cannot reach the bucket"}},
		"no route for a restore":  {node: isolated, bucket: Bucket{URL: "gs://b"}, want: []string{"A restore cannot reach the bucket"}},
		"routers are hidden":      {node: isolated, bucket: backup, deny: "compute.routers.list", want: []string{"The plan skipped some checks"}},
		"external address":        {node: isolated, bucket: backup, external: true},
		"custom endpoint":         {node: isolated, bucket: Bucket{URL: "s3://b?endpoint=https://10.0.0.9", Write: true}},
		"directory":               {node: isolated, bucket: Bucket{URL: "file:///mnt", Write: true}},
		"Private Google Access":   {node: private, bucket: backup},
		"S3 without NAT":          {node: private, bucket: Bucket{URL: "s3://b", Write: true}, want: []string{"Backups cannot reach the bucket"}},
		"NAT":                     {node: nat, bucket: backup},
		"read-only scope":         {node: nat, bucket: backup, scopes: readOnly, want: []string{"Backups will fail without a Cloud Storage scope"}},
		"read-only for a restore": {node: nat, bucket: Bucket{URL: "gs://b"}, scopes: readOnly},
		"credentials file":        {node: nat, bucket: Bucket{URL: "gs://b", Write: true, OwnCredentials: true}, scopes: readOnly},
	} {
		c.Deny(modeltest.Project, tc.deny)
		p := c.open(func(c *model.Config) { c.Nodes["a"], c.External, c.Scopes = tc.node, tc.external, tc.scopes })
		var got []string
		for _, n := range p.Notices(t.Context(), modeltest.Cluster("a"), []Bucket{tc.bucket}) {
			got = append(got, n.What)
			if n.Next == "" {
				t.Errorf("%s: no remedy in %s", name, problem.Detail(n))
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

func TestLocalSSDIsNotRecovered(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	c.ensure(c.open(func(c *model.Config) {
		c.Nodes["b"] = machines.Node{Zone: "us-central1-a", MachineType: "n2-standard-4", DataDisk: machines.LocalSSD}
	}), modeltest.Cluster())
	for _, i := range c.project().Instances {
		options, ok := i.Scheduling.(*computepb.Scheduling)
		if timeout := options.GetLocalSsdRecoveryTimeout(); !ok || (timeout != nil) != i.Local() || timeout.GetSeconds() != 0 {
			t.Errorf("%s: %v", i.Name, i.Scheduling)
		}
	}
}
