// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/iam"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

func requireTitles(t *testing.T, notices []problem.Error, want ...string) {
	t.Helper()
	var got []string
	for _, n := range notices {
		got = append(got, n.What)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s\n%v", diff, notices)
	}
}

// The rules of the network "default" cause warnings in the first plan and in one without changes, and no change.
func TestDefaultNetworkIsReported(t *testing.T) {
	c := startCloud(t, emulator.Config{Services: []string{emulator.ComputeAPI, emulator.ResourceManagerAPI, emulator.IAMAPI}})
	p, cl := c.open(), modeltest.Cluster("a")
	want := []string{
		"Firewall rule default-allow-internal admits more than the cluster's own rules",
		"Firewall rule default-allow-ssh admits more than the cluster's own rules",
	}
	requireTitles(t, p.Notices(t.Context(), cl, nil), want...)
	c.ensure(p, cl)
	c.settled(p, cl)
	requireTitles(t, p.StandingNotices(t.Context(), cl), want...)
}

func TestSkippedChecks(t *testing.T) {
	const grant = "gcloud projects add-iam-policy-binding holdfast-test --role "
	for name, tc := range map[string]struct {
		services []string
		deny     string
		change   func(*model.Config)
		says     []string
	}{
		"only Compute Engine is enabled": {services: []string{emulator.ComputeAPI}, says: []string{
			"the permissions on projects/holdfast-test ", "the permissions on projects/-/serviceAccounts/node@", "the organization policies",
			"gcloud services enable cloudresourcemanager.googleapis.com --project holdfast-test", "gcloud services enable iam.googleapis.com --project holdfast-test"}},
		"another quota project": {
			change: func(c *model.Config) {
				c.API.AccessToken, c.API.UserProjectOverride, c.API.BillingProject = "t", true, "stale"
			},
			says: []string{"gcloud services enable cloudresourcemanager.googleapis.com --project stale"}},
		"policies":   {deny: "orgpolicy.policy.get", says: []string{"the organization policies", grant + "roles/orgpolicy.policyViewer"}},
		"quotas":     {deny: "compute.regions.get", says: []string{"the quotas in us-east4", grant + "roles/compute.viewer"}},
		"subnetwork": {deny: "compute.subnetworks.list", says: []string{"subnetworks/default", grant + "roles/compute.viewer"}},
		"a quota that is not reported": {
			change: func(c *model.Config) {
				c.MachineType, c.SideDisk = "n4-standard-4", machines.Disk{Type: "hyperdisk-balanced"}
			},
			says: []string{"the quota of N4 vCPUs in us-east4"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud(t, emulator.Config{Services: tc.services})
			c.Deny(modeltest.Project, tc.deny)
			p := c.open(func(c *model.Config) {
				if tc.change != nil {
					tc.change(c)
				}
			})
			notices := p.Notices(t.Context(), modeltest.Cluster("a"), nil)
			requireTitles(t, notices, "The plan skipped some checks")
			for _, want := range tc.says {
				if got := problem.Detail(notices[0]); !strings.Contains(got, want) {
					t.Errorf("no %q in: %s", want, got)
				}
			}
		})
	}
}

// A test of the project does not see a grant on IAP's own resources, so its result must not refuse an apply.
func TestRoleForIAPIsAWarning(t *testing.T) {
	withGcloud(t)
	c := newCloud(t, emulator.Config{})
	c.Deny(modeltest.Project, string(iam.UseTunnel))
	p, cl := c.open(func(c *model.Config) { c.SSHVia = machines.ViaIAP }), modeltest.Cluster("a")
	requireTitles(t, p.Notices(t.Context(), cl, nil), "The credentials may be unable to use IAP")
	c.ensure(p, cl)
}

func TestFutureAddresses(t *testing.T) {
	c := newCloud(t, emulator.Config{})
	p, cl := c.open(), modeltest.Cluster("a")
	nodes := p.cfg.Want(cl, p.cfg.NetworkPath()).Nodes
	future := p.futureAddresses(t.Context(), nodes, c.project(), &skipped{})
	c.ensure(p, cl)
	address := netip.MustParseAddr(c.project().Instances[0].Address)
	if len(future) != 1 || !netip.MustParsePrefix(future[0]).Contains(address) {
		t.Errorf("the ranges are %v, and the machine got %s", future, address)
	}
	if future := p.futureAddresses(t.Context(), nodes, c.project(), &skipped{}); len(future) > 0 {
		t.Errorf("the machine exists, but the ranges are %v", future)
	}
}

func TestPreview(t *testing.T) {
	if runtime.GOOS != "linux" || runtime.GOARCH != "amd64" {
		t.Skip("the test binary stands in for a binary for linux/amd64")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		deny   string
		change func(*Draft)
		says   []string
	}{
		"all is well":          {},
		"no role for IAP":      {deny: string(iam.UseTunnel), says: []string{"iap.tunnelResourceAccessor"}},
		"another way in":       {deny: string(iam.UseTunnel), change: func(d *Draft) { d.Via, d.MayUseIAP = "", false }},
		"an unknown way in":    {change: func(d *Draft) { d.Via = "" }, says: []string{tunnelCheck}},
		"an unreadable type":   {deny: "compute.machineTypes.get", says: []string{"architecture of"}},
		"an unknown type":      {change: func(d *Draft) { d.Zones[""] = "" }, says: []string{"binary's architecture"}},
		"another architecture": {change: func(d *Draft) { d.Zones["c4a-standard-4"] = "us-east4-a" }, says: []string{"is arm64"}},
		"a replacement":        {change: func(d *Draft) { d.Replaces = true }, says: []string{"old cluster"}},
		"another system":       {change: func(d *Draft) { d.Replaces, d.Binary, d.Zones = true, "doc.go", nil }, says: []string{"not a Linux binary"}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud(t, emulator.Config{})
			c.Deny(modeltest.Project, tc.deny)
			d := Draft{Binary: self, MayUseIAP: true, Via: machines.ViaIAP, Zones: map[string]string{"n2-standard-2": "us-east4-a"}}
			if tc.change != nil {
				tc.change(&d)
			}
			notices, err := c.open().Preview(t.Context(), d)
			var text string
			if err != nil {
				text = err.Error()
			}
			for _, n := range notices {
				text += problem.Detail(n)
			}
			all := []string{"iap.tunnelResourceAccessor", tunnelCheck, "architecture of", "binary's architecture", "is arm64", "old cluster", "not a Linux binary"}
			said := slices.DeleteFunc(all, func(s string) bool { return !strings.Contains(text, s) })
			if !slices.Equal(said, tc.says) {
				t.Errorf("it says %q, want %q: %s", said, tc.says, text)
			}
		})
	}
}

func TestSkippedChecksOfAnImage(t *testing.T) {
	for deny, want := range map[string]string{"orgpolicy.policy.get": "the organization policies", "compute.regions.get": "the quotas in"} {
		c := newCloud(t, emulator.Config{})
		b := c.builder(baked(nil))
		requireTitles(t, b.Skipped(t.Context(), testImageSpec, testBuildMachine))
		c.Deny(modeltest.Project, deny)
		notices := b.Skipped(t.Context(), testImageSpec, testBuildMachine)
		requireTitles(t, notices, "The plan skipped some checks")
		if !strings.Contains(notices[0].Why, want) {
			t.Errorf("no %q in: %s", want, notices[0].Why)
		}
	}
}
