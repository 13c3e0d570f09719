// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"testing"
	"weak"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists/liststest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A listRoute is a list with a filter that selects some of it.
type listRoute struct {
	name, rest, filter string
	serve              func(*Endpoints, http.ResponseWriter, *http.Request, *request.Params) error
}

var listRoutes = []listRoute{
	{"catalog/nodes", "", `Meta.rack == "1"`, (*Endpoints).Nodes},
	{"catalog/services", "", `"v1" in ServiceTags and NodeMeta.rack == "1"`, (*Endpoints).Services},
	{"catalog/service", "web", `NodeMeta.rack == "1"`, (*Endpoints).Service},
	{"health/service", "web", `Checks.Status == "passing"`, (*Endpoints).HealthService},
	{"health/checks", "web", `"v1" in ServiceTags`, (*Endpoints).HealthChecks},
	{"health/state", "any", `ServiceName == "web"`, (*Endpoints).HealthState},
	{"health/state", "passing", `"v1" in ServiceTags`, (*Endpoints).HealthState},
}

func (l listRoute) queries() []string {
	filter := "filter=" + url.QueryEscape(l.filter)
	return []string{"", filter, "tag=v1&passing", "node-meta=rack:1", "node-meta=rack:1&" + filter}
}

// A fixedSource serves one state to one token.
type fixedSource acl.ReadableCatalog

func (s fixedSource) Catalog(w http.ResponseWriter, _ *http.Request, _ *request.Params, _ kv.Query) (acl.ReadableCatalog, error) {
	s.Hidden = func() { w.Header().Set("Hidden", "hidden: ") }
	return acl.ReadableCatalog(s), nil
}

// A webView is a client node's view of web.
type webView struct {
	rows    lists.List[*kv.Instance]
	items   sorted.Derived[*viewproto.Item]
	version uint64
}

func (v *webView) at(c kv.Catalog) *webView {
	v.rows, _ = v.rows.At(c, kv.Selection{Kind: kv.QueryService, Service: "web"}, lists.Unlimited, lists.Rows)
	v.items = sorted.Select(v.items, v.rows.Map, viewproto.NewItem)
	v.version++
	return v
}

func (v *webView) Service(http.ResponseWriter, *http.Request, *request.Params) (*views.Content, error) {
	return &views.Content{List: &viewproto.List{Items: v.items.Map}, Version: v.version}, nil
}

func (l listRoute) read(t *testing.T, e *Endpoints, query string, maxCost int) string {
	t.Helper()
	w := httptest.NewRecorder()
	p, err := request.ParseParams(query)
	if err == nil {
		p.Rest = l.rest
		p.BindFilter(t.Context(), maxCost)
		err = l.serve(e, w, &http.Request{URL: &url.URL{}}, &p)
	}
	if err != nil {
		t.Fatalf("%s?%s: %v", l.name, query, err)
	}
	return w.Header().Get("Hidden") + w.Body.String()
}

// Readers skip versions, some read an older one than the cache holds, and the smallest cache evicts the steps of a list
// separately. The test fails if representative keeps a sight whose mask differs.
func TestListsEqualListsFromScratch(t *testing.T) {
	for seed, tc := range []struct{ nodes, cacheBytes, steps int }{{4, 0, 120}, {12, 100 << 10, 40}, {100, 0, 20}} {
		if tier.Has(tier.Long) {
			tc.steps *= 8
		}
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		catalog := liststest.New(t, tc.nodes)
		tokens := catalog.Tokens()
		cache := memo.New(memo.Config{MaxBytes: tc.cacheBytes})
		var states []kv.Catalog
		var view webView
		var route listRoute
		var query string
		for step := range tc.steps {
			catalog.Change(random)
			states = append(states, catalog.Catalog())
			if step%3 == 0 {
				route = listRoutes[step/3%len(listRoutes)]
				query = route.queries()[random.IntN(len(route.queries()))]
			}
			for _, token := range random.Perm(len(tokens)) {
				source := fixedSource{All: states[max(step-random.IntN(6)/4*2, 0)], ID: tokens[token]}
				nodes := []*Endpoints{{node: new(request.Node), source: source, cache: cache}}
				if token == 0 && route.rest == "web" {
					nodes = append(nodes, &Endpoints{node: new(request.Node), views: view.at(source.All), cache: cache})
				}
				want := route.read(t, &Endpoints{node: new(request.Node), source: source}, query, 0)
				for _, e := range nodes {
					if got := route.read(t, e, query, 0); got != want {
						t.Fatalf("seed %d, step %d, token %d: %s?%s\n got %s\nwant %s", seed, step, token, route.name, query, got, want)
					}
				}
			}
		}
	}
}

// It fails if lists.List.At ignores the journal, or if choose ignores previous.
func TestWorkFollowsTheChange(t *testing.T) {
	for _, route := range listRoutes {
		if !tier.Has(tier.Long) && route.name != "catalog/services" {
			continue
		}
		t.Run(route.name, func(t *testing.T) {
			liststest.CheckWork(t, func(catalog *liststest.Catalog) func() {
				tokens := catalog.Tokens()
				cache := memo.New(memo.Config{})
				var view webView
				return func() {
					for _, query := range route.queries()[:3] {
						for _, id := range tokens[:3] {
							route.read(t, &Endpoints{node: new(request.Node), source: fixedSource{All: catalog.Catalog(), ID: id}, cache: cache}, query, 0)
						}
						if route.rest == "web" {
							route.read(t, &Endpoints{node: new(request.Node), views: view.at(catalog.Catalog()), cache: cache}, query, 0)
						}
					}
				}
			})
		})
	}
}

// Two tokens have different rules with the same effect. Whichever reads first after a change, their sight stays the same.
func TestEquivalentTokensShareASight(t *testing.T) {
	catalog := liststest.New(t, 4)
	tokens := catalog.Tokens()
	readers := []*acl.Identity{tokens[2], tokens[4]}
	e := &Endpoints{node: new(request.Node), cache: memo.New(memo.Config{})}
	sights := map[lists.Rules]bool{}
	for node := range 4 {
		catalog.Replace(node)
		for _, id := range readers {
			c := acl.ReadableCatalog{All: catalog.Catalog(), ID: id}
			s, err := e.narrow(t.Context(), &request.Params{}, c, lists.SightOf(id), scope{kind: kv.QueryChecks, version: uint64(node)})
			if err != nil || s.SeesAll() {
				t.Fatalf("got %+v, %v", s, err)
			}
			sights[s.Rules] = true
		}
		slices.Reverse(readers)
	}
	if len(sights) != 1 {
		t.Errorf("got %d sights, want 1", len(sights))
	}
}

// It fails if choose does not repeat a failed update with the whole list.
func TestCostOfAFilterIsAveragedOverTheList(t *testing.T) {
	catalog := liststest.New(t, 50)
	e := &Endpoints{node: new(request.Node), source: machine{catalog.StateMachine}, cache: memo.New(memo.Config{})}
	route := listRoute{serve: (*Endpoints).Services}
	query := "filter=" + url.QueryEscape(`"v1" in ServiceTags`)
	route.read(t, e, query, 2)
	large := &api.NodeService{Service: "large", Tags: slices.Repeat([]string{"v1"}, 1000)}
	cmd, err := kv.Register(&api.CatalogRegistration{Node: "z", Address: "192.0.2.1", Service: large})
	if err == nil {
		_, err = catalog.Apply(kv.AppendBatch(nil, cmd))
	}
	if err != nil {
		t.Fatal(err)
	}
	if got, want := route.read(t, e, query, 2), `{"large":["v1"],"web":["v1"]}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestCacheRetainsNoIdentity(t *testing.T) {
	catalog := liststest.New(t, 12)
	cache := memo.New(memo.Config{})
	for _, route := range listRoutes {
		read := func() (string, weak.Pointer[acl.Identity]) {
			id := catalog.Tokens()[2]
			e := &Endpoints{node: new(request.Node), cache: cache, source: fixedSource{All: catalog.Catalog(), ID: id}}
			return route.read(t, e, "", 0), weak.Make(id)
		}
		want, id := read()
		runtime.GC()
		if id.Value() != nil {
			t.Errorf("%s retains the identity", route.name)
		}
		if got, _ := read(); got != want {
			t.Errorf("%s for another identity with the same rules: got %s, want %s", route.name, got, want)
		}
	}
}
