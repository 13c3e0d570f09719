// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnssource

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists/liststest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/publisher"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	readCatalog = `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } `
	readQueries = `query_prefix "" { policy = "read" } `
)

// A pair is a server with a real publisher, and a client node with real views. Both serve DNS with the anonymous token, whose
// rules are those of the token "dns".
type pair struct {
	authz.Access // only On and Holder are called
	*liststest.Catalog

	t         *testing.T
	ctx       context.Context
	enforces  bool
	authority acl.Authority
	publisher *publisher.Publisher
	wg        sync.WaitGroup

	server  *localNames
	client  dnsserver.Source
	store   *views.Store
	relayed int // executions that the client node has left to the server
}

// inPair runs a test in virtual time. Each node n0, n1 and so on has an instance of web.
func inPair(t *testing.T, nodes int, enforces bool, test func(*testing.T, *pair)) {
	synctest.Test(t, func(t *testing.T) {
		p := &pair{Catalog: liststest.New(t, 0), t: t, ctx: t.Context(), enforces: enforces}
		t.Cleanup(p.wg.Wait)
		for i := range nodes {
			p.register(i, api.HealthPassing)
		}
		p.SetToken("dns", readCatalog+readQueries)
		node := func() Node {
			return Node{
				Name: "n1", Datacenter: "dc1", ACL: &acl.Config{}, DNS: &dnsserver.Options{}, Cache: memo.New(memo.Config{}),
				Coordinates: func() proximity.Map { return nil },
			}
		}
		p.server = &localNames{node: node(), access: p, others: prepared.NewOthers(func() map[string]http.RoundTripper { return nil })}
		p.publisher = publisher.New(publisher.Config{Replica: replica{p.StateMachine}, Access: p, Closed: func() error { return nil }})
		p.store = views.New(views.Config{Servers: p, Logger: hclog.NewNullLogger()})
		p.wg.Go(func() { p.store.Run(p.ctx) })
		p.client = Views(node(), p.store, relay{pair: p})
		test(t, p)
	})
}

type replica struct{ state *kv.StateMachine }

func (r replica) State() *kv.StateMachine { return r.state }

func (r replica) Catalog(context.Context, contract.Consistency) (kv.Catalog, contract.Meta, error) {
	return r.state.Catalog(), contract.Meta{KnownLeader: true}, nil
}

func (r replica) Keyspace(context.Context, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return r.state.Keyspace(), contract.Meta{KnownLeader: true}, nil
}

// relay stands for the server's HTTP API.
type relay struct {
	localCatalog

	pair *pair
}

func (r relay) Catalog(context.Context, string, dnsserver.Freshness) (dnsserver.Catalog, error) {
	return r, nil
}

func (r relay) Query(ctx context.Context, e dnsserver.Execution) (api.QueryResult, bool, error) {
	r.pair.relayed++
	return r.pair.atServer().Query(ctx, e)
}

func (p *pair) On() (on, allows bool) { return p.enforces, false }

func (p *pair) Holder(_ context.Context, hash string) (*acl.Identity, error) {
	if hash == "" {
		hash = acl.HashSecret("dns")
	}
	return p.authority.ResolveHash(p.StateMachine.Catalog(), hash, false)
}

func (p *pair) Choose(context.Context) (string, bool) { return "server", true }
func (p *pair) Ready() bool                           { return true }

func (p *pair) Dial(context.Context, string) (io.ReadWriteCloser, error) {
	near, far := net.Pipe()
	p.wg.Go(func() { _ = p.publisher.Serve(p.ctx, far, "client") })
	return near, nil
}

func (p *pair) commit(cmd kv.Command, err error) {
	if err == nil {
		_, err = p.Apply(kv.AppendBatch(nil, cmd))
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *pair) register(i int, status string) {
	p.commit(kv.Register(&api.CatalogRegistration{
		Node: fmt.Sprint("n", i), Address: fmt.Sprintf("10.0.%d.%d", i/256, i%256),
		Service: &api.NodeService{Service: "web", Tags: []string{fmt.Sprint("v", i%2)}}, Check: &api.HealthCheck{CheckID: "c", ServiceID: "web", Status: status},
	}))
}

func idOf(n int) string { return fmt.Sprintf("40e4a748-2192-161a-0510-%012d", n) }

// define stores a query under idOf(n).
func (p *pair) define(n int, text string) {
	var q api.PreparedQuery
	if err := json.Unmarshal([]byte(text), &q); err != nil {
		p.t.Fatal(err)
	}
	p.commit(kv.ChangeObjects(kv.Queries.Set(&kv.Object{Name: idOf(n), Alias: prepared.Alias(&q), JSON: []byte(text)})))
}

func (p *pair) atServer() dnsserver.Catalog {
	c := localCatalog{source: p.server, view: acl.ReadableCatalog{All: p.StateMachine.Catalog()}}
	if p.enforces {
		c.view.ID, _ = p.Holder(p.ctx, "") // the token exists
	}
	return c
}

func (p *pair) atClient() dnsserver.Catalog {
	c, _ := p.client.Catalog(p.ctx, "", dnsserver.Freshness{}) // the relay does not fail
	return c
}

const (
	fromViews  = false
	fromServer = true
)

// expect checks the nodes that both return for a name as soon as all messages have arrived, and who executes it for the client node.
func (p *pair) expect(name, want string, relayed bool) {
	p.t.Helper()
	synctest.Wait()
	before := p.relayed
	for at, c := range map[string]dnsserver.Catalog{"server": p.atServer(), "client node": p.atClient()} {
		result, ok, err := c.Query(p.ctx, dnsserver.Execution{Name: name})
		var nodes []string
		for _, e := range result.Nodes {
			nodes = append(nodes, e.Node.Node)
		}
		slices.Sort(nodes)
		got := strings.TrimSpace(strings.Join(nodes, " ") + " " + result.DNS.TTL)
		if !ok {
			got = "unknown"
		}
		if err != nil || got != want {
			p.t.Errorf("%s at the %s: %q, %v, want %q", name, at, got, err, want)
		}
	}
	if (p.relayed > before) != relayed {
		p.t.Errorf("%s: relayed is %v", name, !relayed)
	}
}

func TestQueriesFromViews(t *testing.T) {
	inPair(t, 4, true, func(_ *testing.T, p *pair) {
		p.expect("odd", "unknown", fromViews)
		p.define(1, `{"Name": "Odd", "Service": {"Service": "WEB", "Tags": ["v1"]}, "DNS": {"TTL": "7s"}}`)
		p.define(2, `{"Name": "o", "Template": {"Type": "name_prefix_match", "Regexp": "-(.*)"}, "Service": {"Service": "web", "Tags": ["${match(1)}"]}}`)
		p.define(3, `{"Name": "near", "Service": {"Service": "web", "Near": "_agent"}}`)
		p.define(4, `{"Name": "far", "Service": {"Service": "web", "Tags": ["v0"], "Failover": {"NearestN": 1}}}`)
		p.define(5, `{"Service": {"Service": "web"}}`)
		p.expect("odd", "n1 n3 7s", fromViews)
		p.expect("only-v0", "n0 n2", fromViews)
		p.expect("only-v9", "", fromViews)
		p.expect("far", "n0 n2", fromViews)
		p.expect("near", "n0 n1 n2 n3", fromServer)
		p.expect(idOf(5), "n0 n1 n2 n3", fromServer)

		p.register(0, api.HealthCritical)
		p.expect("far", "n2", fromViews)
		p.register(2, api.HealthCritical)
		p.expect("far", "", fromServer)

		p.define(1, `{"Name": "odd", "Service": {"Service": "web", "Tags": ["v0"], "IgnoreCheckIDs": ["c"]}}`)
		p.expect("odd", "n0 n2", fromViews)
		p.commit(kv.ChangeObjects(kv.Queries.Delete(idOf(1))))
		p.expect("odd", "", fromViews) // the template
		p.commit(kv.ChangeObjects(kv.Queries.Delete(idOf(2))))
		p.expect("odd", "unknown", fromViews)
	})
}

func TestPermissionsOfQueries(t *testing.T) {
	owned := `{"Name": "owned", "Token": "` + acl.HashSecret("owner") + `", "ReadableSecret": "owner", "Service": {"Service": "web"}}`
	inPair(t, 3, true, func(t *testing.T, p *pair) {
		p.SetToken("owner", readCatalog+`node "n0" { policy = "deny" }`)
		p.define(1, `{"Name": "open", "Service": {"Service": "web"}}`)
		p.define(2, owned)
		p.define(3, `{"Service": {"Service": "nameless"}}`)
		p.expect("open", "n0 n1 n2", fromViews)
		p.expect("owned", "n1 n2", fromServer)

		definitions := &views.Query{Topic: viewproto.Topic{Kind: viewproto.Queries}, Mode: views.Cached}
		held, err := p.store.Read(p.ctx, definitions)
		if err != nil || held.Items.Len() != 2 {
			t.Fatalf("%+v, %v", held.Content, err)
		}
		for _, item := range held.Items.All() {
			for _, secret := range []string{"owner", acl.HashSecret("owner"), idOf(1), idOf(2)} {
				if bytes.Contains(item.Definition, []byte(secret)) {
					t.Errorf("the client node holds %s", item.Definition)
				}
			}
		}

		p.SetToken("dns", readCatalog+readQueries+`node "n2" { policy = "deny" }`)
		time.Sleep(time.Second)
		p.expect("open", "n0 n1", fromViews)
		p.SetToken("dns", readCatalog+readQueries+`query "owned" { policy = "deny" }`)
		time.Sleep(time.Second)
		p.expect("open", "n0 n1 n2", fromServer)
		if held, err := p.store.Read(p.ctx, definitions); err == nil {
			t.Errorf("a token that may not read all queries holds %d", held.Items.Len())
		}
	})
	inPair(t, 3, false, func(_ *testing.T, p *pair) { // without ACLs, the token has no effect and need not exist
		p.define(2, owned)
		p.expect("owned", "n0 n1 n2", fromViews)
	})
}

// The test fails if a selection, its census or its ranking is not retained.
func TestQueryDoesNotCostTheService(t *testing.T) {
	measure := func(nodes int) map[string]uint64 {
		allocated := map[string]uint64{}
		inPair(t, nodes, true, func(t *testing.T, p *pair) {
			p.define(1, `{"Name": "best-", "Template": {"Type": "name_prefix_match"}, "Service": {"Service": "web", "OnlyPassing": true}}`)
			p.define(2, `{"Name": "near-", "Template": {"Type": "name_prefix_match"}, "Service": {"Service": "web", "Near": "_agent"}}`)
			for at, c := range map[string]dnsserver.Catalog{"server": p.atServer(), "client node": p.atClient()} {
				for _, prefix := range []string{"best-", "near-"} {
					for qtype, want := range map[dnshost.RecordType]int{dnshost.A: 3, dnshost.AAAA: 1, dnshost.SRV: 3} {
						allocated[fmt.Sprint(at, " ", prefix, qtype)] = bytesPerRun(func(run int) {
							e := dnsserver.Execution{Name: fmt.Sprint(prefix, run), Need: dnshost.Need{Type: qtype, Records: 3}}
							if result, _, err := c.Query(p.ctx, e); err != nil || len(result.Nodes) != want {
								t.Fatalf("%+v: %d instances, %v", e, len(result.Nodes), err)
							}
						})
					}
				}
			}
		})
		return allocated
	}
	small, large := measure(20), measure(2000)
	for name, few := range small {
		t.Logf("%s: %d bytes among 20 instances, and %d among 2,000", name, few, large[name])
		if large[name] > few+2000 { // a byte for each instance
			t.Errorf("%s: the allocations grow with the number of instances", name)
		}
	}
}

// bytesPerRun is like testing.AllocsPerRun, but also notices a single slice of all instances.
func bytesPerRun(f func(run int)) uint64 {
	const runs = 50
	f(runs)
	synctest.Wait()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for run := range runs {
		f(run)
	}
	runtime.ReadMemStats(&after)
	return (after.TotalAlloc - before.TotalAlloc) / runs
}
