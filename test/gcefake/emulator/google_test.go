// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"net/http"
	"net/url"
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"
	"google.golang.org/api/iterator"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/discovery"
)

// TestMachineTypeChanges changes the type of stopped instances.
func TestMachineTypeChanges(t *testing.T) {
	c := newCloud(t, Config{Quota: map[string]float64{"INSTANCES": 100, "CPUS": 200, "HDB_TOTAL_GB": 5000}})
	ctx := t.Context()
	link := func(kind string) *string { return new("zones/" + zone + "/machineTypes/" + kind) }
	for _, tc := range []struct{ name, from, boot, to, says string }{
		{"same-series", "c3-standard-4", "pd-balanced", "c3-standard-8", ""},
		{"first-two-generations", "e2-medium", "pd-balanced", "n2-standard-4", ""},
		{"to-the-third", "n2-standard-4", "pd-balanced", "c3-standard-4", "make a new instance"},
		{"from-the-third", "c3-standard-4", "pd-balanced", "n2-standard-4", "make a new instance"},
		{"within-the-fourth", "n4-standard-4", "hyperdisk-balanced", "c4-standard-4", "make a new instance"},
		{"with-local-ssds", "c3-standard-4-lssd", "pd-balanced", "c3-standard-8-lssd", "local SSDs"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			i := smallMachine(tc.name)
			i.MachineType, i.Disks[0].InitializeParams.DiskType = link(tc.from), new("zones/"+zone+"/diskTypes/"+tc.boot)
			if _, err := c.insert(i); err != nil {
				t.Fatal(err)
			}
			c.must(c.instances.Stop(ctx, &computepb.StopInstanceRequest{Project: project, Zone: zone, Instance: tc.name, DiscardLocalSsd: new(true)}))
			_, err := c.done(c.instances.SetMachineType(ctx, &computepb.SetMachineTypeInstanceRequest{Project: project, Zone: zone, Instance: tc.name,
				InstancesSetMachineTypeRequestResource: &computepb.InstancesSetMachineTypeRequest{MachineType: link(tc.to)}}))
			if tc.says != "" {
				refused(t, err, 400, "invalid", tc.says)
			} else if err != nil {
				t.Error(err)
			}
		})
	}
}

// TestDisksOfMachines attaches unsupported disk types and too many disks.
func TestDisksOfMachines(t *testing.T) {
	c := newCloud(t, Config{Quota: map[string]float64{"HDB_TOTAL_IOPS": 1e6, "HDB_TOTAL_THROUGHPUT": 1e6, "C3_CPUS": 1000}})
	machine := func(kind, boot string, disks ...string) error {
		i := smallMachine("m", disks...)
		i.MachineType, i.Disks[0].InitializeParams.DiskType = new("zones/"+zone+"/machineTypes/"+kind), new("zones/"+zone+"/diskTypes/"+boot)
		_, err := c.insert(i)
		return err
	}
	disk := func(name, kind string) string {
		d := blankDisk(name)
		d.Type, d.SizeGb = new("zones/"+zone+"/diskTypes/"+kind), new(int64(64))
		if _, err := c.insertDisk(d); err != nil {
			t.Fatal(err)
		}
		return name
	}
	var four []string
	for _, name := range []string{"a", "b", "c", "d"} {
		four = append(four, disk(name, "hyperdisk-balanced"))
	}
	extreme := disk("e", "hyperdisk-extreme")
	refused(t, machine("n2-standard-4", "pd-balanced", "a"), 400, "invalid", "[hyperdisk-balanced] features are not compatible")
	refused(t, machine("c4d-standard-2", "pd-balanced"), 400, "invalid", "[pd-balanced] features are not compatible")
	refused(t, machine("c3-standard-44", "pd-balanced", extreme), 400, "invalid", "less than 88 vCPUs")
	refused(t, machine("c4d-standard-2", "hyperdisk-balanced", four...), 400, "invalid", "at most 4 disks")
	if err := machine("c3-standard-88", "pd-balanced", extreme); err != nil {
		t.Error(err)
	}
}

// TestPolicies checks that violations of organization policies return the same status and reason as a stale
// fingerprint.
func TestPolicies(t *testing.T) {
	c := newCloud(t, Config{Policies: []string{RequireOSLogin, NoExternalIP, TrustedImages}, Images: []PublicImage{{Project: project, Name: "own", SizeGB: 10, UEFI: true}}})
	own := func() *computepb.Instance {
		i := smallMachine("a")
		i.Disks[0].InitializeParams.SourceImage = new("global/images/own")
		return i
	}
	login := func(value string) *computepb.Metadata {
		return &computepb.Metadata{Items: []*computepb.Items{{Key: new("enable-oslogin"), Value: &value}}}
	}
	_, err := c.insert(smallMachine("a"))
	refused(t, err, 412, "conditionNotMet", "constraints/compute.trustedImageProjects")
	i := own()
	i.Metadata = login("FALSE")
	_, err = c.insert(i)
	refused(t, err, 412, "conditionNotMet", "constraints/compute.requireOsLogin")
	i = own()
	i.NetworkInterfaces[0].AccessConfigs = []*computepb.AccessConfig{{}}
	_, err = c.insert(i)
	refused(t, err, 412, "conditionNotMet", "constraints/compute.vmExternalIpAccess")
	i = own()
	i.Metadata = login("TRUE")
	if _, err := c.insert(i); err != nil {
		t.Fatal(err)
	}
	off := login("false")
	off.Fingerprint = c.instance("a").GetMetadata().Fingerprint
	_, err = c.done(c.instances.SetMetadata(t.Context(), &computepb.SetMetadataInstanceRequest{Project: project, Zone: zone, Instance: "a", MetadataResource: off}))
	refused(t, err, 412, "conditionNotMet", "constraints/compute.requireOsLogin")
}

// TestZoneOut lists all instances while a zone is unavailable.
func TestZoneOut(t *testing.T) {
	c := newCloud(t, Config{})
	if _, err := c.insert(smallMachine("a")); err != nil {
		t.Fatal(err)
	}
	c.SetOut("us-west2-a", true)
	// By default, Google's client retries a 503 until the context is done.
	once := gax.WithRetry(func() gax.Retryer { return nil })
	seen := func() (names, unreachable []string, err error) {
		rows := c.instances.AggregatedList(t.Context(), &computepb.AggregatedListInstancesRequest{Project: project}, once)
		for {
			row, err := rows.Next()
			if err == iterator.Done { //nolint:errorlint // as the library documents
				return names, unreachable, nil
			}
			if err != nil {
				return nil, nil, err
			}
			for _, i := range row.Value.GetInstances() {
				names = append(names, i.GetName())
			}
			if row.Value.GetWarning().GetCode() == "UNREACHABLE" {
				unreachable = append(unreachable, row.Key)
			}
		}
	}
	// A client that selects no dated version of the API must ask for a partial list.
	for query, want := range map[string]int{"": http.StatusServiceUnavailable, "?returnPartialSuccess=true": http.StatusOK} {
		resp, err := http.Get(c.url + "/compute/v1/projects/" + project + "/aggregated/instances" + query)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("the list with the query %q has the status %d, want %d", query, resp.StatusCode, want)
		}
	}
	names, unreachable, err := seen()
	if err != nil || len(names) != 1 || len(unreachable) != 1 || unreachable[0] != "zones/us-west2-a" {
		t.Errorf("seen %v, unreachable %v, %v", names, unreachable, err)
	}
	c.SetOut(zone, true)
	_, err = c.instances.Get(t.Context(), &computepb.GetInstanceRequest{Project: project, Zone: zone, Instance: "a"}, once)
	refused(t, err, 503, "backendError", "")
}

// TestAddresses reserves an instance's address and checks that it is no longer assigned automatically.
func TestAddresses(t *testing.T) {
	c := newCloud(t, Config{})
	ctx := t.Context()
	reserve := func(name, ip string) error {
		a := &computepb.Address{Name: &name, AddressType: new("INTERNAL"), Subnetwork: new("regions/us-east4/subnetworks/default")}
		if ip != "" {
			a.Address = &ip
		}
		_, err := c.done(c.addresses.Insert(ctx, &computepb.InsertAddressRequest{Project: project, Region: "us-east4", AddressResource: a}))
		return err
	}
	release := func(name string) error {
		_, err := c.done(c.addresses.Delete(ctx, &computepb.DeleteAddressRequest{Project: project, Region: "us-east4", Address: name}))
		return err
	}
	remove := func(name string) {
		c.must(c.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: project, Zone: zone, Instance: name}))
	}
	ip := func(name string) string { return c.instance(name).GetNetworkInterfaces()[0].GetNetworkIP() }
	if _, err := c.insert(smallMachine("a")); err != nil {
		t.Fatal(err)
	}
	was := ip("a")
	// Without a reservation, the next instance gets the address of a deleted one.
	remove("a")
	if _, err := c.insert(smallMachine("b")); err != nil {
		t.Fatal(err)
	}
	if now := ip("b"); now != was {
		t.Errorf("the next instance got %s, the one before had %s", now, was)
	}
	if err := reserve("kept", was); err != nil {
		t.Fatal(err)
	}
	refused(t, reserve("again", was), 400, "invalid", "already being used")
	refused(t, reserve("kept", ""), 409, "alreadyExists", "addresses/kept")
	refused(t, reserve("outside", "10.0.0.7"), 400, "invalid", "outside the subnetwork's usable range")
	refused(t, release("kept"), 400, "resourceInUseByAnotherResource", "instances/b")
	remove("b")
	if _, err := c.insert(smallMachine("c")); err != nil {
		t.Fatal(err)
	}
	if now := ip("c"); now == was {
		t.Errorf("the reserved address %s was assigned automatically", now)
	}
	i := smallMachine("d")
	i.NetworkInterfaces[0].NetworkIP = &was
	if _, err := c.insert(i); err != nil {
		t.Error(err)
	}
	remove("d")
	if err := release("kept"); err != nil {
		t.Error(err)
	}
}

// Only a valid returnPartialSuccess of an undated list request is exempt from the discovery document.
func TestDocumentedQuery(t *testing.T) {
	for _, tc := range []struct {
		method, version string
		values          []string
		checked         bool
	}{
		{"compute.disks.aggregatedList", "", []string{"true"}, false},
		{"compute.disks.list", "", []string{"false"}, false},
		{"compute.disks.list", "", []string{"yes"}, true},
		{"compute.disks.list", "", []string{"true", "true"}, true},
		{"compute.disks.list", "2026-09-01", []string{"true"}, true},
		{"compute.disks.get", "", []string{"true"}, true},
	} {
		r := request{method: &discovery.Method{ID: tc.method}, version: tc.version, query: url.Values{partialParameter: tc.values}}
		if got := r.documentedQuery().Has(partialParameter); got != tc.checked {
			t.Errorf("%+v: the parameter is checked: %t", tc, got)
		}
	}
}
