// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/filter"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// readShared returns the decompressed body of a read, and whether it is marked as filtered by ACLs.
func (g *guarded) readShared(target, token string, compressed bool) (body string, marked bool) {
	g.Helper()
	r, w := httptest.NewRequestWithContext(g.Context(), http.MethodGet, "http://localhost"+target, nil), httptest.NewRecorder()
	if r.Header.Set("X-Consul-Token", token); compressed {
		r.Header.Set("Accept-Encoding", "gzip")
	}
	g.ServeHTTP(w, r)
	text := w.Body.Bytes()
	if length := w.Header().Get("Content-Length"); len(text) > 2048 && length != fmt.Sprint(len(text)) {
		g.Errorf("%s has %d bytes, and Content-Length %q", target, len(text), length)
	}
	if w.Header().Get("Content-Encoding") == "gzip" {
		z, err := gzip.NewReader(w.Body)
		if err == nil {
			text, err = io.ReadAll(z)
		}
		if err != nil || !compressed {
			g.Errorf("%s is compressed: %v", target, err)
		}
	}
	if w.Code != http.StatusOK {
		g.Errorf("%s: %d %s", target, w.Code, text)
	}
	return string(text), w.Header().Get("X-Consul-Results-Filtered-By-ACLs") != ""
}

type counter struct{ atomic.Int64 }

func (c *counter) Add(v float64) { c.Int64.Add(int64(v)) }

// TestCompressedResponseHasLength fails if a compressed list is sent as a stream, which a relay cannot retry.
func TestCompressedResponseHasLength(t *testing.T) {
	g, random := startGuarded(t, "deny"), rand.New(rand.NewPCG(1, 2))
	var noise strings.Builder // it remains large when it is compressed
	for range 400 {
		fmt.Fprintf(&noise, "%x", random.Uint64())
	}
	g.do("PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "n", "Address": "10.0.0.1", "Check": {"Name": "up", "Notes": %q}}`, noise.String()))
	if body, _ := g.readShared("/v1/health/state/any", g.first, true); !strings.Contains(body, noise.String()) {
		t.Errorf("the response lacks the check: %s", body)
	}
}

// TestOneBuildPerChange fails if the key of a response contains the token or its rules, although they hide nothing.
func TestOneBuildPerChange(t *testing.T) {
	var builds counter
	g := startGuarded(t, "deny").with(wiring.Config{Cache: memo.New(memo.Config{Metrics: memo.Metrics{Builds: &builds}})})
	register := func(node int, status string) {
		g.do("PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "node%d", "Address": "10.0.0.1", "Service": {"Service": "web"}, "Check": {"Name": "up", "ServiceID": "web", "Status": %q}}`, node, status))
	}
	var tokens []string
	for i := range 60 {
		register(i, api.HealthPassing)
		nodes := []string{`node_prefix "" { policy = "read" }`, fmt.Sprintf(`node_prefix "n" { policy = "read" } node "other%d" { policy = "write" }`, i)}[i%2]
		tokens = append(tokens, g.token(fmt.Sprint("p", i), fmt.Sprintf(`service "web" { policy = "read" } service "own%d" { policy = "write" } %s`, i, nodes)))
	}
	readAll := func(instances int) {
		var wg sync.WaitGroup
		for i, token := range tokens {
			wg.Go(func() {
				if body, marked := g.readShared("/v1/health/service/web?passing", token, i%3 == 0); marked || strings.Count(body, `"Checks"`) != instances {
					t.Errorf("token %d got %d instances, want %d; filtered: %v", i, strings.Count(body, `"Checks"`), instances, marked)
				}
			})
		}
		wg.Wait()
	}
	readAll(60)
	builds.Store(0)
	register(7, api.HealthCritical)
	if readAll(59); builds.Load() != 3 {
		t.Errorf("%d builds, want 3: the names of the instances, the elements and the body", builds.Load())
	}
}

// An unsharedRead computes responses from decoded entries, without indexes or a cache.
type unsharedRead struct {
	t     *testing.T
	view  acl.ReadableCatalog
	query url.Values
}

func (u unsharedRead) hasMeta(n *api.Node) bool {
	return !u.query.Has("node-meta") || "rack:"+n.Meta["rack"] == u.query.Get("node-meta")
}

func (u unsharedRead) instances(service string) []api.ServiceEntry {
	return slices.DeleteFunc(u.view.Service(service), func(e api.ServiceEntry) bool {
		return !u.hasMeta(&e.Node) || u.query.Has("tag") && !slices.Contains(e.Service.Tags, u.query.Get("tag"))
	})
}

// selected applies ?near and ?filter.
func selected[T any](u unsharedRead, all []T, nodeOf func(*T) string) []T {
	if near := u.query.Get("near"); near != "" && nodeOf != nil {
		u.view.Node(near) // it marks the response if the node is hidden
		proximity.Sort(all, near, nil, nodeOf)
	}
	all = append([]T{}, all...)
	if !u.query.Has("filter") {
		return all
	}
	f, err := filter.Parse(cpugate.Begin(u.t.Context()), u.query.Get("filter"))
	if err != nil {
		u.t.Fatal(err)
	}
	m, err := filter.NewMatcher[T](cpugate.Begin(u.t.Context()), f, 0)
	if err != nil {
		u.t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(one T) bool { ok, _ := m.Match(one); return !ok })
}

func flatten(n *api.Node, s *api.NodeService) api.CatalogService {
	return api.CatalogService{
		Node: n.Node, Address: n.Address, Datacenter: n.Datacenter, TaggedAddresses: n.TaggedAddresses, NodeMeta: n.Meta, ServiceID: s.ID, ServiceName: s.Service,
		ServiceTags: s.Tags, ServiceWeights: s.Weights, ServiceMeta: s.Meta, ServicePort: s.Port, ServiceProxy: s.Proxy, ServiceConnect: s.Connect,
		CreateIndex: s.CreateIndex, ModifyIndex: s.ModifyIndex,
	}
}

func (u unsharedRead) response(endpoint, name string) any {
	nodeOfCheck := func(c *api.HealthCheck) string { return c.Node }
	switch endpoint {
	case "catalog/nodes":
		return selected(u, slices.DeleteFunc(u.view.Nodes(), func(n api.Node) bool { return !u.hasMeta(&n) }), func(n *api.Node) string { return n.Node })
	case "catalog/service/":
		var all []api.CatalogService
		for _, e := range u.instances(name) {
			all = append(all, flatten(&e.Node, &e.Service))
		}
		return selected(u, all, func(s *api.CatalogService) string { return s.Node })
	case "health/service/":
		all := slices.DeleteFunc(u.instances(name), func(e api.ServiceEntry) bool {
			return u.query.Has("passing") && slices.ContainsFunc(e.Checks, func(c api.HealthCheck) bool { return c.Status != api.HealthPassing })
		})
		for i, e := range all {
			all[i].Service.Proxy, all[i].Service.Connect, all[i].Checks = []byte("{}"), []byte("{}"), append([]api.HealthCheck{}, e.Checks...)
			if len(e.Service.Meta) == 0 {
				all[i].Service.Meta = nil
			}
		}
		return selected(u, all, func(e *api.ServiceEntry) string { return e.Node.Node })
	case "health/checks/":
		var all []api.HealthCheck
		for _, e := range u.instances(name) {
			all = append(all, slices.DeleteFunc(e.Checks, func(c api.HealthCheck) bool { return c.ServiceID == "" })...)
		}
		if !u.query.Has("near") {
			slices.SortFunc(all, func(a, b api.HealthCheck) int {
				return cmp.Or(cmp.Compare(strings.ToLower(a.Node), strings.ToLower(b.Node)), cmp.Compare(a.CheckID, b.CheckID))
			})
		}
		return selected(u, all, nodeOfCheck)
	case "health/state/":
		if u.query.Has("node-meta") {
			u.view.Nodes() // it marks the response if a node is hidden
		}
		return selected(u, slices.DeleteFunc(u.view.Checks(), func(c api.HealthCheck) bool {
			n, _ := u.view.All.Node(c.Node)
			return !u.hasMeta(&n) || name != api.HealthAny && name != c.Status
		}), nodeOfCheck)
	}
	return u.services()
}

func (u unsharedRead) services() map[string][]string {
	nodes := map[string]*api.Node{}
	if u.query.Has("node-meta") || u.query.Has("filter") {
		for _, n := range u.view.Nodes() {
			nodes[strings.ToLower(n.Node)] = &n
		}
	}
	var all []api.CatalogService
	u.view.Services(func(node string, s *api.NodeService) {
		if n := cmp.Or(nodes[node], &api.Node{Node: node}); u.hasMeta(n) {
			all = append(all, flatten(n, s))
		}
	})
	tags := map[string][]string{}
	for _, s := range selected(u, all, nil) {
		union := slices.Sorted(slices.Values(append(tags[s.ServiceName], s.ServiceTags...)))
		tags[s.ServiceName] = append([]string{}, slices.Compact(union)...)
	}
	return tags
}

// randomCatalog generates changes among few names, so that they collide.
type randomCatalog struct{ *rand.Rand }

func (r randomCatalog) pick(all ...string) string { return all[r.IntN(len(all))] }
func (r randomCatalog) node() string              { return r.pick("a1", "a2", "A2", "b1", "B2", "c") }
func (r randomCatalog) service() string           { return r.pick("web", "web", "Web", "db") }

func (r randomCatalog) change(t *testing.T) kv.Command {
	t.Helper()
	node, id, check := r.node(), r.pick("x", "y"), r.pick("k1", "k2", `k"3`, "k4")
	reg := &api.CatalogRegistration{Node: node, Address: "10.0.0.1", NodeMeta: map[string]string{"rack": r.pick("1", "2")}, SkipNodeUpdate: r.IntN(3) > 0}
	if r.IntN(3) > 0 {
		reg.Service = &api.NodeService{ID: id, Service: r.service(), Port: 1 + r.IntN(2), Tags: strings.Fields(r.pick("", "v1", "v2 v1", "<v2>"))}
	}
	if r.IntN(3) > 0 {
		reg.Check = &api.HealthCheck{Node: node, CheckID: check, Status: r.pick("passing", "passing", "warning", "critical"), Output: `"ServiceID":"z"`, ServiceID: r.pick("", id, id)}
	}
	cmd, err := kv.Register(reg)
	if r.IntN(8) == 0 {
		cmd, err = kv.Deregister(&[]api.CatalogDeregistration{{Node: node}, {Node: node, ServiceID: id}, {Node: node, CheckID: check}}[r.IntN(3)])
	}
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}

// restore returns the commands that replace a catalog with another.
func (r randomCatalog) restore(t *testing.T) []kv.Command {
	t.Helper()
	other := kv.New()
	for range 20 {
		if _, err := other.Apply(kv.AppendBatch(nil, r.change(t))); err != nil {
			t.Fatal(err)
		}
	}
	export := other.Export()
	defer export.Close()
	data, _, err := export.Next(nil, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	return []kv.Command{
		{Op: kv.OpLoad, Key: "r", Value: data},
		{Op: kv.OpSwitch, Key: "r", Index: uint64(export.Rows), Flags: kv.KeepACLs, Value: kv.AppendLoadSum(nil, kv.LoadSum(0, data))},
	}
}

func (r randomCatalog) rules() string {
	return r.pick(`node_prefix "" { policy = "read" }`, `node_prefix "a" { policy = "read" }`, `node_prefix "" { policy = "read" } node "a2" { policy = "deny" }`, `node_prefix "b" { policy = "read" }`) + "\n" +
		r.pick(`service_prefix "" { policy = "read" }`, `service "web" { policy = "read" }`, `service_prefix "" { policy = "read" } service "db" { policy = "deny" }`, "")
}

func (r randomCatalog) request() (endpoint, name string, query url.Values) {
	endpoint, query = r.pick("health/service/", "health/service/", "health/checks/", "health/state/", "catalog/service/", "catalog/nodes", "catalog/services"), url.Values{}
	expression := r.pick(`Node != "a1"`, `Node == "b2" or Node == "a2"`)
	switch endpoint {
	case "health/state/":
		name = r.pick("any", "passing", "critical")
	case "health/service/":
		name, expression = r.service(), r.pick("Service.Port == 1", `Checks.Status == "warning"`)
	case "health/checks/", "catalog/service/":
		name = r.service()
	}
	for _, pair := range [][2]string{{"filter", expression}, {"tag", r.pick("v1", "v2")}, {"node-meta", r.pick("rack:1", "rack:2")}, {"near", r.node()}, {"passing", ""}, {"pretty", ""}} {
		if r.IntN(5) == 0 {
			query.Set(pair[0], pair[1])
		}
	}
	return endpoint, name, query
}

// TestSharedResponsesEqualUnshared fails if a key omits a parameter, a fingerprint or a mask, or a version omits a table.
func TestSharedResponsesEqualUnshared(t *testing.T) {
	for seed := range uint64(4) {
		if testing.Short() && seed != 2 {
			continue
		}
		r, g := randomCatalog{rand.New(rand.NewPCG(seed, 0))}, startGuarded(t, "deny")
		g = g.with(wiring.Config{Cache: memo.New(memo.Config{MaxBytes: []int{0, 100 << 10}[seed/2]})})
		apply := func(partition string, cmd kv.Command) kv.Result {
			res, err := g.access.Apply(t.Context(), partition, cmd)
			if err != nil {
				t.Fatal(err)
			}
			return res
		}
		apply("p2", kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()})
		tokens := []string{g.first}
		for i := range 8 {
			tokens = append(tokens, g.token(fmt.Sprint("p", i), r.rules()))
		}
		for step := range 100 {
			partition := r.pick("default", "default", "p2")
			apply(partition, r.change(t))
			if step%25 == 0 {
				for _, cmd := range r.restore(t) {
					if res := apply(partition, cmd); !res.OK {
						t.Fatal(res.Message)
					}
				}
			}
			for range 15 {
				endpoint, name, query := r.request()
				query.Set("partition", r.pick("default", "default", "p2"))
				token, target := r.pick(tokens...), "/v1/"+endpoint+name+"?"+query.Encode()
				want, hidden := g.readUnshared(t, token, endpoint, name, query)
				if got, marked := g.readShared(target, token, r.IntN(8) == 0); got != want || marked != hidden {
					t.Fatalf("seed %d, step %d: %s\n got %s, filtered: %v\nwant %s, filtered: %v", seed, step, target, got, marked, want, hidden)
				}
			}
		}
	}
}

func (g *guarded) readUnshared(t *testing.T, token, endpoint, name string, query url.Values) (body string, hidden bool) {
	t.Helper()
	id, err := g.access.Who(t.Context(), token)
	if err != nil {
		t.Fatal(err)
	}
	all, _, err := g.access.Catalog(t.Context(), query.Get("partition"), contract.Default)
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	if query.Has("pretty") {
		encoder.SetIndent("", "    ")
	}
	if err := encoder.Encode(unsharedRead{t, acl.ReadableCatalog{All: all, ID: id, Hidden: func() { hidden = true }}, query}.response(endpoint, name)); err != nil {
		t.Fatal(err)
	}
	if !query.Has("pretty") {
		text.Truncate(text.Len() - 1)
	}
	return text.String(), hidden
}
