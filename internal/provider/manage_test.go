// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/file"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/manage"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// TestFileOverSSH creates and changes a cluster on machines from a cluster file. Each plan reflects what the machines
// report, and the plan after each apply is empty.
func TestFileOverSSH(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	var asked spec.Location
	read := func(more string) *manage.Cluster {
		t.Helper()
		c, err := file.Parse([]byte(`
name  = "orders"
ssh   = { user = "ops", port = 2222 }
nodes = {
  a = { address = "10.0.0.1" }
  b = { address = "b.example.com", cluster_address = "10.0.0.2", user = "root" }
  c = { address = "10.0.0.3" }
}
`+more), "/")
		if err != nil {
			t.Fatal(err)
		}
		return &manage.Cluster{Want: c.Spec, Secrets: c.Secrets, Binary: "/bin/sh", Open: func(l spec.Location) (platform.Platform, error) {
			asked = l
			return &farmPlatform{farm: f, machines: l.Machines}, nil
		}}
	}
	apply := func(c *manage.Cluster, want ...string) {
		t.Helper()
		p := c.Plan(t.Context())
		if len(p.Errors) > 0 {
			t.Fatalf("the plan has errors: %v", p.Errors)
		}
		if !slices.Equal(p.Changes, want) {
			t.Errorf("the plan is\n%s\nnot\n%s", strings.Join(p.Changes, "\n"), strings.Join(want, "\n"))
		}
		endpoints, err := c.Apply(t.Context(), p, t.Logf)
		if err != nil || endpoints["b"] != "https://10.0.0.2:8501" {
			t.Fatalf("%v, %v", endpoints, err)
		}
		if p = c.Plan(t.Context()); p.Action != manage.None || len(p.Changes)+len(p.Errors) > 0 {
			t.Fatalf("the plan after the apply: %+v", p)
		}
	}
	apply(read(""), "node a: create, with the log in wal", "node b: create, with the log in wal", "node c: create, with the log in wal")
	if hold := f.hold; hold == nil || !hold.Protected || hold.Unfinished {
		t.Errorf("the recorded ownership is %+v", hold)
	}

	f.with("c", func(m *machine) {
		m.pending = []agentapi.Operation{{Part: agentapi.PartDisks, Text: "grow the ext4 of /dev/nvme1n1"}}
	})
	apply(read(`tls = { ca_rotation = "2026" }
deletion_protection = false`), "deletion_protection: true → false", "certificates: replace the CA of the cluster (cannot be undone)", "node c: disks: grow the ext4 of /dev/nvme1n1")

	f.with("b", func(m *machine) { m.silent = true })
	apply(read("deletion_protection = false"), "node b: reconnect to its agent or start it, and restart the engine if it is out of date or hung")

	f.with("b", func(m *machine) { m.program = "0000" })
	if p := read("deletion_protection = false").Plan(t.Context()); len(p.Changes) != 3 || !strings.HasPrefix(p.Changes[0], "node b: program: test → another build") ||
		!slices.ContainsFunc(p.Warnings, func(w problem.Error) bool { return w.What == "This change cannot be undone" }) {
		t.Errorf("plan with another binary: %+v", p)
	}
	apply(read("deletion_protection = false"), "node b: "+plan.Upgrade(agentapi.Status{Agent: agentapi.Agent{Version: "test"}}, f.machines["a"].program, ""),
		"node b: restart engine (its new binary)", plan.RaisesLevel("default").String())

	// Add and remove a client. The removal reaches it at the address that the servers know.
	client := read("deletion_protection = false")
	client.Want.Nodes["d"] = spec.Node{Client: true}
	client.Want.Location.Machines["d"] = spec.Machine{User: "ops", Port: 2222, Address: "10.0.0.4"}
	apply(client, "node d: create, as a client", "node d: join the cluster as a client")
	apply(read("deletion_protection = false"), "node d: leave the cluster")

	// A server that was removed from the file is reached with the most common SSH settings, at the address that the
	// other servers know.
	fewer := read("deletion_protection = false")
	delete(fewer.Want.Nodes, "b")
	delete(fewer.Want.Location.Machines, "b")
	p := fewer.Plan(t.Context())
	if len(p.Errors) > 0 || !slices.Contains(p.Changes, "node b: leave the cluster, and delete the disks (cannot be undone)") {
		t.Errorf("%+v", p)
	}
	if m := asked.Machines["b"]; m.User != "ops" || m.Port != 2222 || m.Address != "10.0.0.2" {
		t.Errorf("b was contacted at %+v", m)
	}

	// A Terraform state adopts the cluster. The file can no longer destroy it, and a plan announces that it adopts the
	// cluster back.
	f.hold.OwnerID = "another"
	c := read("deletion_protection = false")
	seen, err := c.Observe(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if p := c.CheckDestroy(seen); p == nil || !strings.Contains(p.What, "managed by Terraform") {
		t.Errorf("%v", p)
	}
	apply(c, "adopt the cluster from the Terraform state that manages it")
	if seen, err = c.Observe(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := c.Destroy(t.Context(), seen, t.Logf); err != nil || f.cluster.ID != "" {
		t.Errorf("%v; %+v is left", err, f.cluster)
	}
}

// An omitted attribute has the same default in a new cluster and in an existing one.
func TestFileHasOneDefault(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	planOf := func(more string) (*manage.Cluster, *manage.Plan) {
		t.Helper()
		read, err := file.Parse([]byte("name = \"orders\"\nssh = { user = \"ops\" }\nnodes = { a = { address = \"10.0.0.1\" } }\n"+more), "/")
		if err != nil {
			t.Fatal(err)
		}
		c := &manage.Cluster{Want: read.Spec, Binary: "/bin/sh", Open: func(l spec.Location) (platform.Platform, error) {
			return &farmPlatform{farm: f, machines: l.Machines}, nil
		}}
		return c, c.Plan(t.Context())
	}
	const omitted = `backup = { destination = "s3://backups" }`
	if c, _ := planOf(omitted); c.Want.FailoverMode != options.SideDisk || c.Want.Backup.RetainAge != "168h" {
		t.Errorf("a new cluster gets the mode %s and %+v", c.Want.FailoverMode, c.Want.Backup)
	}
	if c, _ := planOf("stores = [{}, {}]"); c.Want.FailoverMode != options.AmongStores {
		t.Errorf("a new cluster with two stores gets the mode %s", c.Want.FailoverMode)
	}
	former, p := planOf(`wal_failover = { mode = "disabled" }` + "\n" + `backup = { destination = "s3://backups", retain_count = 30 }`)
	if _, err := former.Apply(t.Context(), p, t.Logf); err != nil {
		t.Fatal(err)
	}
	restart := plan.Restart{Node: "a", Reasons: []string{"wal_failover.mode"}}.Operation()
	if _, p = planOf(omitted); p.Action != manage.Update || len(p.Errors) > 0 || !p.Operations.Allows(restart) {
		t.Errorf("the plan of an existing cluster is %+v", p)
	}
	f.with("a", func(m *machine) { m.silent = true })
	if _, p = planOf(omitted); p.Action != manage.Resume || !p.Operations.Allows(restart) {
		t.Errorf("the plan of a stopped cluster is %+v", p)
	}
}
