// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package liststest generates catalogs, changes and tokens for the tests of whatever keeps a list of the catalog current.
package liststest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Catalog has the nodes n0, n1 and so on. At first, each has one instance of web with a passing check.
type Catalog struct {
	*kv.StateMachine

	t     *testing.T
	nodes int
}

// New returns a catalog with a number of nodes.
func New(t *testing.T, nodes int) *Catalog {
	c := &Catalog{kv.New(), t, nodes}
	c.apply(kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, nil)
	for node := range nodes {
		c.apply(kv.Register(instance(node, "x")))
	}
	return c
}

func (c *Catalog) apply(cmd kv.Command, err error) {
	if err == nil {
		_, err = c.Apply(kv.AppendBatch(nil, cmd))
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

func instance(node int, id string) *api.CatalogRegistration {
	name := fmt.Sprint("n", node)
	return &api.CatalogRegistration{
		Node: name, Address: "192.0.2.1", NodeMeta: map[string]string{"rack": "1"},
		Service: &api.NodeService{ID: id, Service: "web", Tags: []string{"v1"}},
		Check:   &api.HealthCheck{Node: name, CheckID: id, ServiceID: id, Status: api.HealthPassing},
	}
}

// Replace replaces the first instance of a node with another, as a deployment does.
func (c *Catalog) Replace(node int) {
	r := instance(node, "y")
	c.apply(kv.Register(r))
	c.apply(kv.Deregister(&api.CatalogDeregistration{Node: r.Node, ServiceID: "x"}))
}

// Change applies a few random changes, and sometimes more than a short list follows.
func (c *Catalog) Change(random *rand.Rand) {
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	changes := 1 + random.IntN(3)
	if random.IntN(30) == 0 {
		changes = 60
	}
	for range changes {
		r := instance(random.IntN(c.nodes), pick("x", "y"))
		r.SkipNodeUpdate = random.IntN(3) > 0
		r.NodeMeta["rack"] = pick("1", "2")
		r.Service.Service = pick("web", "web", "web", "Web", "db")
		r.Service.Tags = strings.Fields(pick("", "v1", "v2 v1 v2", "<v2>"))
		r.Check.CheckID = pick("x", "y", "A")
		r.Check.ServiceID = pick("", r.Service.ID, r.Service.ID)
		r.Check.Status = pick(api.HealthPassing, api.HealthPassing, api.HealthCritical)
		switch random.IntN(10) {
		case 0:
			c.apply(kv.Deregister(&api.CatalogDeregistration{Node: r.Node}))
			continue
		case 1, 2:
			c.apply(kv.Deregister(&api.CatalogDeregistration{Node: r.Node, ServiceID: pick("", "x", "y"), CheckID: r.Check.CheckID}))
			continue
		case 3, 4, 5:
			r.Service = nil
		case 6, 7:
			r.Check = nil
		}
		c.apply(kv.Register(r))
	}
}

// SetToken writes a token whose secret is its name, and a policy for it.
func (c *Catalog) SetToken(name, rules string) {
	policy := fmt.Appendf(nil, `{"ID": %q, "Rules": %q, "Hash": %[2]q}`, name, rules)
	token := fmt.Appendf(nil, `{"AccessorID": %q, "Policies": [{"ID": %[1]q}]}`, name)
	c.apply(kv.ChangeObjects(
		kv.ACL.Set(&kv.Object{Name: acl.PolicyPrefix + name, JSON: policy}),
		kv.ACL.Set(&kv.Object{Name: acl.TokenPrefix + name, Alias: acl.HashSecret(name), JSON: token}),
	))
}

// Tokens returns identities with different rules, some of which hide the same entries for as long as n2 has none. The first sees all.
func (c *Catalog) Tokens() []*acl.Identity {
	const nodes, services = `node_prefix "" { policy = "read" } `, `service_prefix "" { policy = "read" } `
	tokens := []*acl.Identity{nil}
	for i, rules := range []string{
		nodes + `service "web" { policy = "read" }`,
		nodes + services + `node_prefix "n1" { policy = "deny" }`,
		nodes + services + `node_prefix "n1" { policy = "deny" } node "n2" { policy = "deny" }`,
		nodes + services + `node_prefix "n1" { policy = "deny" } service "db" { policy = "deny" }`,
	} {
		name := fmt.Sprint("t", i)
		c.SetToken(name, rules)
		id, err := new(acl.Authority).ResolveHash(c.Catalog(), acl.HashSecret(name), false)
		if err != nil {
			c.t.Fatal(err)
		}
		tokens = append(tokens, id)
	}
	return tokens
}

// CheckWork fails the test if the allocations for a change and a read grow with the size of the catalog. reader returns the
// function that reads a catalog.
func CheckWork(t *testing.T, reader func(*Catalog) func()) {
	t.Helper()
	const small, large = 100, 1000
	allocations := func(nodes int) float64 {
		c := New(t, nodes)
		read := reader(c)
		node := 0
		return testing.AllocsPerRun(10, func() { // it does not count the first call
			node += 7
			c.Replace(node)
			read()
		})
	}
	few := allocations(small)
	many := allocations(large)
	t.Logf("a change takes %.0f allocations among %d instances, and %.0f among %d", few, small, many, large)
	if many-few > (large-small)/3 { // deeper trees add up to 200 for a dozen reads
		t.Error("the allocations grow with the number of instances")
	}
}
