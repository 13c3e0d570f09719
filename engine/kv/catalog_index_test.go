// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A catalogHistory generates commands and queries from few values, so that they collide often.
type catalogHistory struct {
	*rand.Rand

	t *testing.T
}

func (h catalogHistory) of(values ...string) string { return values[h.IntN(len(values))] }

func (h catalogHistory) some(most int, one func() string) (all []string) {
	for range h.IntN(most + 1) {
		all = append(all, one())
	}
	return all
}

func (h catalogHistory) node() string { return h.of("a", "A", "ab", "a.x", "b.X", "c.b.x", "bx") }
func (h catalogHistory) name() string { return h.of("web", "Web", "we", "db") }
func (h catalogHistory) tag() string  { return h.of("", "v1", "V1", "v", "ſ", "S", "é", "É") }
func (h catalogHistory) pair() string { return h.of("r:1", "r:1", "r:", "r", "R:1", "z:1:2", ":") }
func (h catalogHistory) address() string {
	return h.of("", "10.0.0.1", "10.0.0.11", "::ffff:10.0.0.1", "fd00::1", "FD00:0::1", "host")
}

// filler sometimes returns more values than the index accepts for one row.
func (h catalogHistory) filler() (all []string) {
	if h.IntN(12) == 0 {
		for i := range 200 {
			all = append(all, string([]byte{'a' + byte(i/15), 'a' + byte(i%15)}))
		}
	}
	return all
}

func (h catalogHistory) op() TxnOp {
	var op TxnOp
	var err error
	node, id := h.node(), h.of("s1", "S1", "s2")
	check := api.HealthCheck{Node: node, CheckID: h.of(serfHealth, "c1", "c2"), ServiceID: h.of("", "", id), Status: h.of(statuses[:]...), Output: h.of("", "o")}
	switch n := h.IntN(20); {
	case n < 5:
		meta := map[string]string{}
		for _, pair := range append(h.some(3, h.pair), h.filler()...) {
			key, value, _ := strings.Cut(pair, ":")
			meta[key] = value
		}
		tagged := map[string]string{h.of("lan_ipv4", "lan_ipv6", "wan"): h.address()}
		op, err = NodeOp(VerbSetNode, api.Node{Node: node, ID: h.of("", "", "", "id"), Address: h.address(), TaggedAddresses: tagged, Meta: meta}, 0)
	case n < 11:
		op, err = ServiceOp(VerbSetService, node, api.NodeService{ID: id, Service: h.name(), Address: h.address(), Tags: append(h.some(3, h.tag), h.filler()...)}, 0)
	case n < 17:
		op, err = CheckOp(VerbSetCheck, check, 0)
	case n == 17:
		op, err = NodeOp(VerbDeleteNode, api.Node{Node: node}, 0)
	case n == 18:
		op, err = ServiceOp(VerbDeleteService, node, api.NodeService{ID: id}, 0)
	default:
		op, err = CheckOp(VerbDeleteCheck, check, 0)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return op
}

// entry returns some transactions. Those that refer to a missing node or service fail after they have written rows.
func (h catalogHistory) entry() (cmds []Command) {
	for range 1 + h.IntN(4) {
		var ops []TxnOp
		for range 1 + h.IntN(3) {
			ops = append(ops, h.op())
		}
		cmds = append(cmds, Command{Op: OpCatalog, Value: AppendTxn(nil, ops)})
	}
	return cmds
}

// A scannedCatalog answers queries from decoded tables, without links, summaries or the index.
type scannedCatalog struct {
	nodes     []api.Node
	instances []api.ServiceEntry
	checks    []api.HealthCheck
}

func scanCatalog(c Catalog) (s scannedCatalog) {
	s.nodes = c.Nodes()
	c.v.tables[tableChecks].walk(nil, func(_ []byte, r *row) bool {
		h := CheckRow{Check: c.wrap(tableChecks, r)}.HealthCheck()
		if of, ok := c.ServiceOf(h.Node, h.ServiceID); ok {
			h.ServiceName, h.ServiceTags = of.Service, of.Tags
		}
		s.checks = append(s.checks, h)
		return false
	})
	c.Services(func(node string, service *api.NodeService) {
		e := api.ServiceEntry{Node: s.node(node), Service: *service}
		for _, id := range []string{"", service.ID} {
			e.Checks = append(e.Checks, where(s.checks, func(h api.HealthCheck) bool { return lower(h.Node) == node && lower(h.ServiceID) == lower(id) })...)
		}
		s.instances = append(s.instances, e)
	})
	return s
}

func (s scannedCatalog) node(name string) api.Node {
	return where(s.nodes, func(n api.Node) bool { return lower(n.Node) == lower(name) })[0]
}

func where[T any](all []T, keep func(T) bool) (kept []T) {
	for _, one := range all {
		if keep(one) {
			kept = append(kept, one)
		}
	}
	return kept
}

func mapped[T, U any](all []T, to func(T) U) (result []U) {
	for _, one := range all {
		result = append(result, to(one))
	}
	return result
}

// compare runs every indexed query with random arguments, and compares it with a scan.
func (h catalogHistory) compare(c Catalog) {
	h.t.Helper()
	s := scanCatalog(c)
	meta, tags, name, status := h.some(2, h.pair), h.some(2, h.tag), h.name(), h.of("any", "passing", "warning", "critical", "other")
	ip, domain := netip.MustParseAddr(h.of("10.0.0.1", "fd00::1")), h.of("x", "B.x", ".x", "a")
	same := func(query string, got, want any) {
		h.t.Helper()
		if !reflect.DeepEqual(got, want) {
			h.t.Fatalf("%s with meta %q, tags %q, %s, %s, %s, %s:\n got %+v\nwant %+v", query, meta, tags, name, status, ip, domain, got, want)
		}
	}
	hasMeta := func(n api.Node) bool {
		return len(meta) == len(where(meta, func(pair string) bool {
			key, value, _ := strings.Cut(pair, ":")
			is, ok := n.Meta[key]
			return ok && is == value
		}))
	}
	isIP := func(text string) bool { is, _ := netip.ParseAddr(text); return is.Unmap() == ip }
	pairs := func(all func(func(Row, Row) bool)) (entries []api.ServiceEntry) {
		for node, service := range all {
			entries = append(entries, api.ServiceEntry{Node: node.Node(), Service: service.Service()})
			same("summaries", []any{node.Name(), service.Name(), service.Tags()}, []any{node.Node().Node, service.Service().Service, service.Service().Tags})
		}
		return entries
	}
	unchecked := func(e api.ServiceEntry) api.ServiceEntry { e.Checks = nil; return e }

	same("NodeRows", mapped(slices.Collect(c.NodeRows(meta...)), Row.Node), where(s.nodes, hasMeta))
	same("NodesAt", mapped(slices.Collect(c.NodesAt(ip)), Row.Node), where(s.nodes, func(n api.Node) bool {
		return isIP(n.Address) || isIP(n.TaggedAddresses["lan_ipv4"]) || isIP(n.TaggedAddresses["lan_ipv6"])
	}))
	below := slices.SortedFunc(c.NodesBelow(domain), func(a, b Row) int { return strings.Compare(lower(a.Name()), lower(b.Name())) })
	same("NodesBelow", mapped(below, Row.Node), where(s.nodes, func(n api.Node) bool { return strings.HasSuffix(lower(n.Node), "."+lower(domain)) }))
	same("CheckRows", mapped(slices.Collect(c.CheckRows(status, meta...)), CheckRow.HealthCheck), where(s.checks, func(h api.HealthCheck) bool {
		return (status == api.HealthAny || status == h.Status) && hasMeta(s.node(h.Node))
	}))
	onNodes := where(s.instances, func(e api.ServiceEntry) bool { return hasMeta(e.Node) })
	same("ServiceRows", pairs(c.ServiceRows(meta...)), mapped(onNodes, unchecked))
	same("ServicesAt", pairs(c.ServicesAt(ip)), mapped(where(s.instances, func(e api.ServiceEntry) bool { return isIP(e.Service.Address) }), unchecked))
	same("Instances", mapped(c.Instances(name, meta, tags), func(i Instance) api.ServiceEntry { return i.Entry() }), where(onNodes, func(e api.ServiceEntry) bool {
		return lower(e.Service.Service) == lower(name) && len(tags) == len(where(tags, func(tag string) bool {
			return slices.ContainsFunc(e.Service.Tags, func(is string) bool { return strings.EqualFold(is, tag) })
		}))
	}))
	union := map[string][]string{}
	for _, e := range onNodes {
		all := append(append([]string{}, union[e.Service.Service]...), e.Service.Tags...)
		slices.Sort(all)
		union[e.Service.Service] = slices.Compact(all)
	}
	same("ServiceTags", c.ServiceTags(meta...), union)
}

// compareChanges checks what two states report about their difference.
func (h catalogHistory) compareChanges(was, is Catalog) {
	h.t.Helper()
	name, before := h.name(), map[string]Instance{}
	for _, i := range was.Instances(name, nil, nil) {
		before[i.Key] = i
	}
	for _, i := range is.Instances(name, nil, nil) {
		if old := before[i.Key]; i.Same(&old) != reflect.DeepEqual(i.Entry(), old.Entry()) {
			h.t.Fatalf("Same is %v for %+v and %+v", i.Same(&old), old.Entry(), i.Entry())
		}
	}
	changed, ok := is.NodesChangedSince(was.Index(Query{Kind: QueryCatalog}))
	node := lower(h.node())
	state := func(c Catalog) [2]Row {
		return [2]Row{c.row(tableNodes, []byte(node)), c.row(tableChecks, []byte(catalogName(node, serfHealth)))}
	}
	if !ok || slices.Contains(changed, node) != (state(was) != state(is)) {
		h.t.Fatalf("the changed nodes are %q, %v, which is wrong for %s", changed, ok, node)
	}
}

// compareSelections applies the reported changes to a list of each kind, and compares it with one that is selected in full.
func (h catalogHistory) compareSelections(from, to Catalog) {
	h.t.Helper()
	same := func(a, b Instance) bool { return a.Same(&b) }
	for _, kind := range []QueryKind{QueryNodes, QueryServices, QueryService, QueryChecks} {
		s := Selection{Kind: kind, Service: h.name(), Tags: h.some(1, h.tag), Status: h.of("any", "critical"), NodeMeta: h.some(1, h.pair)}
		list := func(c Catalog) map[string]Instance {
			all := map[string]Instance{}
			for one := range c.Select(s) {
				all[one.Key] = one
			}
			return all
		}
		changes, ok := to.SelectChanged(s, from.Position(), maxRecent)
		if related := from.v.catalog.journal != nil && from.v.catalog.journal == to.v.catalog.journal; ok != related {
			h.t.Fatalf("the changes are known: %v, want %v", ok, related)
		}
		if !ok {
			return
		}
		got := list(from)
		for one, listed := range changes {
			delete(got, one.Key)
			if listed {
				got[one.Key] = one
			}
		}
		if want := list(to); !maps.EqualFunc(got, want, same) {
			h.t.Fatalf("%+v:\n got %+v\nwant %+v", s, got, want)
		}
	}
	services, nodes, _ := to.NamesChangedSince(from.Position())
	service := lower(h.name())
	if !slices.Contains(services, service) && !slices.EqualFunc(from.Instances(service, nil, nil), to.Instances(service, nil, nil), same) {
		h.t.Fatalf("the changed services %q lack %s", services, service)
	}
	node := h.of("id", lower(h.node()))
	if !slices.Contains(nodes, node) && from.NodeRow(node) != to.NodeRow(node) {
		h.t.Fatalf("the changed nodes %q lack %s", nodes, node)
	}
}

func indexEntries(c Catalog) map[string]uint64 {
	all := map[string]uint64{}
	for it := range c.v.catalog.entries.Under(nil) {
		all[string(it.Key)] = it.Flags
	}
	return all
}

// It fails if catalogIndex.update skips remove, or if a restore does not rebuild the index.
func TestIndexedQueriesEqualScans(t *testing.T) {
	skipUnderRace(t)
	seeds := uint64(40)
	if !tier.Has(tier.Long) {
		seeds = 6
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h, m := catalogHistory{rand.New(rand.NewPCG(seed, 1)), t}, New()
			apply(t, m, Command{Op: OpLevel, Index: LatestLevel()})
			backup, retained := New(), m.Catalog()
			var states []Catalog
			for range 200 {
				switch was := m.Catalog(); h.IntN(40) {
				case 0:
					m = throughSnapshot(t, m)
				case 1:
					backup, retained = throughSnapshot(t, m), was
				case 2: // a restore, with writes before and after it in the same entry
					load := loadOf(t, "l", backup, 1<<10)
					apply(t, m, append(h.entry(), load[:len(load)-1]...)...)
					apply(t, m, slices.Concat(h.entry(), load[len(load)-1:], h.entry())...)
				case 3:
					if err := m.Restore(bytes.NewReader(snapshotOf(t, backup))); err != nil {
						t.Fatal(err)
					}
				default:
					m.Changes(&h.entry()[0]) // trials leave no trace
					apply(t, m, h.entry()...)
					h.compareChanges(was, m.Catalog())
				}
				h.compare(m.Catalog())
				states = append(states, m.Catalog())
				earlier := states[max(len(states)-2-h.IntN(6), 0)]
				h.compareSelections(earlier, m.Catalog())
				h.compareSelections(m.Catalog(), earlier)
			}
			h.compare(retained)
			if got, want := indexEntries(m.Catalog()), indexEntries(throughSnapshot(t, m).Catalog()); !maps.Equal(got, want) {
				t.Errorf("the index has %d entries, and a rebuilt one %d", len(got), len(want))
			}
		})
	}
}

func TestNodesChangedSinceReportsLostChanges(t *testing.T) {
	m := New()
	apply(t, m, registration(t, &api.CatalogRegistration{Node: "a"}))
	if _, ok := throughSnapshot(t, m).Catalog().NodesChangedSince(1); ok {
		t.Error("the changes before a snapshot are reported as known")
	}
	c := Catalog{&state{}}
	for i := range uint64(maxRecent + 1) {
		c.v.catalog.record(rowChange{index: i + 1, table: tableNodes, name: "n"})
	}
	if _, ok := c.NodesChangedSince(droppedAtOnce - 1); ok {
		t.Error("a dropped change is reported as known")
	}
	for recorded, want := range map[int64]bool{droppedAtOnce - 1: false, droppedAtOnce: true} {
		if _, ok := c.touchedSince(Position{c.Position().journal, recorded}); ok != want {
			t.Errorf("the changes after the first %d are known: %v", recorded, ok)
		}
	}
	if names, ok := c.NodesChangedSince(droppedAtOnce); !ok || len(names) != maxRecent-droppedAtOnce+1 {
		t.Errorf("%d changes, %v", len(names), ok)
	}
}

func TestIndexOfManyTagsStaysSmall(t *testing.T) {
	long := strings.Repeat("n", 255)
	r := api.CatalogRegistration{Node: long, NodeMeta: map[string]string{}, Service: &api.NodeService{Service: long}}
	for i := range 4000 {
		r.NodeMeta[fmt.Sprint(i)], r.Service.Tags = "", append(r.Service.Tags, fmt.Sprint(i))
	}
	m := New()
	apply(t, m, registration(t, &r))
	if entries := indexEntries(m.Catalog()); len(entries) != 2 {
		t.Errorf("%d entries", len(entries))
	}
	if found := m.Catalog().Instances(long, []string{"7:"}, []string{"3999"}); len(found) != 1 {
		t.Errorf("%d instances", len(found))
	}
}

// largeCatalog returns nodes with five checked services each. Only the first three nodes are in rack r0, have the
// tag canary, and have a critical check.
func largeCatalog(t testing.TB, nodes int) *StateMachine {
	t.Helper()
	m := New()
	for i := range nodes {
		rack, tag, status := "r1", "stable", api.HealthPassing
		if i < 3 {
			rack, tag, status = "r0", "canary", api.HealthCritical
		}
		var cmds []Command
		for j := range 5 {
			id := fmt.Sprint("service-", j)
			cmd, err := Register(&api.CatalogRegistration{
				Node: fmt.Sprintf("node-%05d.%s", i, rack), Address: fmt.Sprintf("10.0.%d.%d", i/256, i%256), NodeMeta: map[string]string{"rack": rack, "os": "linux"},
				Service: &api.NodeService{Service: id, Tags: []string{"http", tag}}, Check: &api.HealthCheck{CheckID: id, ServiceID: id, Status: status},
			})
			if err != nil {
				t.Fatal(err)
			}
			cmds = append(cmds, cmd)
		}
		apply(t, m, cmds...)
	}
	return m
}

func countOf[T any](all func(func(T) bool)) (n int) {
	for range all {
		n++
	}
	return n
}

// smallQueries have the same answer in every largeCatalog. Each returns its size.
var smallQueries = []struct {
	name string
	size int
	run  func(Catalog) int
}{
	{"critical", 15, func(c Catalog) int { return countOf(c.CheckRows(api.HealthCritical)) }},
	{"critical on all nodes", 15, func(c Catalog) int { return countOf(c.CheckRows(api.HealthCritical, "os:linux")) }},
	{"passing in a rack", 0, func(c Catalog) int { return countOf(c.CheckRows(api.HealthPassing, "rack:r0")) }},
	{"nodes in a rack", 3, func(c Catalog) int { return countOf(c.NodeRows("os:linux", "rack:r0")) }},
	{"address", 1, func(c Catalog) int { return countOf(c.NodesAt(netip.AddrFrom4([4]byte{10, 0, 0, 1}))) }},
	{"domain", 3, func(c Catalog) int { return countOf(c.NodesBelow("r0")) }},
	{"services", 5, func(c Catalog) int { return len(c.ServiceTags()) }},
	{"services in a rack", 5, func(c Catalog) int { return len(c.ServiceTags("rack:r0")) }},
	{"tag", 3, func(c Catalog) int { return len(c.Instances("service-0", nil, []string{"http", "canary"})) }},
}

// Decoding a row allocates, so a query that decoded the other nodes' rows would fail this test.
func TestSmallAnswersDoNotCostTheCatalog(t *testing.T) {
	small, large := largeCatalog(t, 10).Catalog(), largeCatalog(t, 500).Catalog()
	for _, q := range smallQueries {
		allocations := func(c Catalog) float64 {
			return testing.AllocsPerRun(5, func() {
				if size := q.run(c); size != q.size {
					t.Errorf("%s: %d results, want %d", q.name, size, q.size)
				}
			})
		}
		const deeperTree = 16
		if few, many := allocations(small), allocations(large); many > few+deeperTree {
			t.Errorf("%s: %v allocations with 10 nodes, and %v with 500", q.name, few, many)
		}
	}
	if n := testing.AllocsPerRun(5, func() { large.Instances("service-0", nil, nil) }); n > 3*500 {
		t.Errorf("listing 500 instances takes %v allocations", n)
	}
}

// BenchmarkCatalogQueries measures queries of 10,000 nodes with five services each.
func BenchmarkCatalogQueries(b *testing.B) {
	c := largeCatalog(b, 10_000).Catalog()
	run := func(name string, query func(Catalog) int) {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				query(c)
			}
		})
	}
	for _, q := range smallQueries {
		run(q.name, q.run)
	}
	run("10,000 instances", func(c Catalog) int { return len(c.Instances("service-0", nil, nil)) })
	run("all checks", func(c Catalog) int { return countOf(c.CheckRows(api.HealthAny)) })
	run("services on all nodes", func(c Catalog) int { return len(c.ServiceTags("os:linux")) })
}

// BenchmarkCatalogIndex measures the time and memory that the index adds to the restore of 10,000 nodes.
func BenchmarkCatalogIndex(b *testing.B) {
	m := largeCatalog(b, 10_000)
	var x catalogIndex
	before := heap()
	for b.Loop() {
		x = newCatalogIndex(m.state.Load())
	}
	b.ReportMetric(100*float64(heap()-before)/float64(m.Bytes()), "%-of-data")
	x.entries.Freeze() // keeps it alive
}
