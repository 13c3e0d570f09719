// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const (
	dnsSecret   = "6f1b0c52-0000-4000-8000-0000000000d1"
	querySecret = "6f1b0c52-0000-4000-8000-0000000000d2"
)

// putJSON sends a write with the management token, and returns the ID in its response, if that has one.
func (c *Cluster) putJSON(at endpoint, request string, body any) string {
	c.tb.Helper()
	encoded, err := json.Marshal(body)
	if err != nil {
		c.tb.Fatal(err)
	}
	var made struct{ ID string }
	_ = json.Unmarshal([]byte(c.expectResponse(at, request+asRoot, string(encoded), http.StatusOK, "")), &made) // it may be true
	return made.ID
}

// tokenWithPolicy creates a token, and returns the function that replaces its rules.
func (c *Cluster) tokenWithPolicy(at endpoint, name, secret string) func(rules string) {
	c.tb.Helper()
	id := c.putJSON(at, "PUT /v1/acl/policy", map[string]string{"Name": name})
	c.putJSON(at, "PUT /v1/acl/token", map[string]any{"SecretID": secret, "Policies": []any{map[string]string{"ID": id}}})
	return func(rules string) {
		c.tb.Helper()
		c.putJSON(at, "PUT /v1/acl/policy/"+id, map[string]string{"Name": name, "Rules": rules})
	}
}

// explainDNS returns the explanation for a name that a record type may follow, as it was sent and decoded.
func (c *Cluster) explainDNS(at endpoint, token, question string) (text string, e api.DNSExplanation) {
	c.tb.Helper()
	name, qtype, _ := strings.Cut(question, " ")
	query := url.Values{"name": {name}, "type": {qtype}, "token": {token}}
	text = c.expectResponse(at, "GET /v1/agent/explain?"+query.Encode(), "", http.StatusOK, "")
	if err := json.Unmarshal([]byte(text), &e); err != nil {
		c.tb.Fatal(err)
	}
	return text, e
}

// A catalogGenerator registers random entries. Each instance has a port of its own.
type catalogGenerator struct {
	*rand.Rand

	c    *Cluster
	at   endpoint
	port int
}

func (g *catalogGenerator) pick(all ...string) string { return all[g.IntN(len(all))] }

func (g *catalogGenerator) address() string {
	return g.pick("10.0.0.1", "10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "fd00::1", "one.example.net", "two.example.net", "a..b")
}

func (g *catalogGenerator) check(id, service string) api.HealthCheck {
	return api.HealthCheck{CheckID: id, Name: id, ServiceID: service, Status: g.pick("passing", "passing", "passing", "passing", "warning", "critical")}
}

func (g *catalogGenerator) node(name string) {
	r := api.CatalogRegistration{Node: name, Address: g.address(), NodeMeta: map[string]string{"rack": g.pick("a", "a", "b")}}
	r.Checks = []api.HealthCheck{g.check(g.pick("up", "up", "_node_maintenance"), "")}
	g.c.putJSON(g.at, "PUT /v1/catalog/register", r)
}

func (g *catalogGenerator) instance(node, service string) {
	g.port++
	id := fmt.Sprint(service, g.port)
	r := api.CatalogRegistration{Node: node, SkipNodeUpdate: true, Checks: []api.HealthCheck{g.check(g.pick("alive:", "_service_maintenance:")+id, id)}}
	r.Service = &api.NodeService{ID: id, Service: service, Port: g.port, Address: g.pick("", g.address()), Tags: []string{g.pick("v1", "V1", "v2", "a.b")}}
	g.c.putJSON(g.at, "PUT /v1/catalog/register", r)
}

func (g *catalogGenerator) query(name, template, token string) (id string) {
	q := api.ServiceQuery{Service: "web", OnlyPassing: g.IntN(2) == 0, Tags: strings.Fields(g.pick("", "", "v1", "!v2")), IgnoreCheckIDs: strings.Fields(g.pick("", "up"))}
	if g.IntN(3) == 0 {
		q.NodeMeta = map[string]string{"rack": "a"}
	}
	return g.c.putJSON(g.at, "POST /v1/query", map[string]any{"Name": name, "Token": token, "Service": q, "Template": map[string]string{"Type": template}})
}

// rules returns those of a token that may read all but a random part of the catalog.
func (g *catalogGenerator) rules() string {
	denied := g.pick(`node "n1"`, `node "n2"`, `node "x1"`, `service "db"`, `service "none"`, g.pick(`service "web"`, `node "n3"`))
	return `node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } ` + denied + ` { policy = "deny" }`
}

// questions returns a query for each form of name.
func (g *catalogGenerator) questions() (all []string) {
	for _, name := range strings.Fields(`web.service.consul WEB.service.dc1.consul db.service.consul v1.web.service.consul a.b.web.service.alt v3.web.service.consul
		_web._tcp.service.consul _web._v2.consul wed.service.consul secret.service.consul web.service.none.consul n1.node.consul n2.node.alt x1.node.consul
		x3.node.consul open.query.consul owned.query.consul t-web.query.consul opem.query.consul _open._tcp.query.consul 0a000001.addr.consul a.b.c.consul`) {
		all = append(all, name+". "+g.pick("A", "A", "AAAA", "SRV", "SRV", "ANY"))
	}
	return append(all, "1.0.0.10.in-addr.arpa. PTR", "2.0.0.10.in-addr.arpa. PTR", "3.0.0.10.in-addr.arpa. PTR", "example.net. A")
}

// identifiers returns what identifies the instances in a response, and the included ones of its explanation.
func identifiers(e *api.DNSExplanation, m *dns.Msg) (answered, included []string) {
	got, want := map[string]bool{}, map[string]bool{}
	for _, rr := range m.Answer {
		switch rr := rr.(type) {
		case *dns.A:
			got[rr.A.String()] = true
		case *dns.AAAA:
			got[rr.AAAA.String()] = true
		case *dns.CNAME:
			got[strings.TrimSuffix(rr.Target, ".")] = true
		case *dns.SRV:
			got[fmt.Sprint(rr.Port)] = true
		case *dns.PTR:
			got[strings.Split(rr.Ptr, ".")[0]] = true
		case *dns.TXT: // the metadata of a node, for the type ANY
			got[e.Instances[0].Address] = true
		}
	}
	for _, i := range e.Instances {
		switch {
		case !i.Included:
		case e.Type == "PTR":
			want[i.Node+i.Service] = true
		case e.Type == "SRV" && i.Port != 0 && !hasCNAME(m):
			want[fmt.Sprint(i.Port)] = true
		default:
			want[i.Address] = true
		}
	}
	return slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want))
}

func hasCNAME(m *dns.Msg) bool {
	return len(m.Answer) > 0 && m.Answer[0].Header().Rrtype == dns.TypeCNAME
}

// compareWithDNS checks an explanation against the node's response over TCP, and adds its reasons to seen.
func (c *Cluster) compareWithDNS(at endpoint, address, question string, seen map[api.ReasonCode]bool) {
	c.tb.Helper()
	text, e := c.explainDNS(at, "root", question)
	conn := &dns.Conn{Conn: c.connect(address)}
	defer conn.Close()
	if err := conn.WriteMsg(new(dns.Msg).SetQuestion(e.Name, dns.StringToType[e.Type])); err != nil {
		c.tb.Fatal(err)
	}
	m, err := conn.ReadMsg()
	if err != nil {
		c.tb.Fatal(err)
	}
	answered, included := identifiers(&e, m)
	limited := slices.ContainsFunc(e.Notes, func(r api.Reason) bool { return r.Code == api.ReasonLimit && !strings.Contains(r.Text, "UDP") })
	agree := slices.Equal(answered, included)
	if limited {
		agree = len(answered) > 0 && !slices.ContainsFunc(answered, func(one string) bool { return !slices.Contains(included, one) })
	}
	if !agree {
		c.tb.Errorf("%s: DNS answers %v, but the explanation includes %v:\n%s", question, answered, included, text)
	}
	reasons := e.Notes
	for _, i := range e.Instances {
		if i.Included != (len(i.Reasons) == 0) {
			c.tb.Errorf("%s: the verdict and the reasons disagree: %+v", question, i)
		}
		reasons = append(reasons, i.Reasons...)
	}
	for _, r := range reasons {
		seen[r.Code] = true
	}
}

// For generated catalogs, tokens and settings, on a server and on a client node, an explanation includes exactly what DNS
// answers. That of a restricted token has the same bytes whether or not anything exists that the token may not read.
//
// The test fails if explanation.mayShow returns true, or if explainService ignores OnlyPassing.
func TestExplanationsMatchDNS(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	seen := map[api.ReasonCode]bool{}
	for seed := range uint64(3) {
		virtual.Test(t, func(t *testing.T) {
			g := &catalogGenerator{Rand: rand.New(rand.NewPCG(seed, 1))}
			addresses := []string{"127.0.0.1:8600", "127.0.0.1:8601"}
			serve := func(n uint64) func(*node.Config) {
				options := node.DNSOptions{AltDomain: "alt", OnlyPassing: (seed+n)%2 == 0, ARecordLimit: g.IntN(4), DisableCache: seed == 2}
				return func(cfg *node.Config) {
					withACLBlock(node.ACLConfig{InitialManagementToken: "root", DNSToken: dnsSecret})(cfg)
					cfg.DNSAddress, cfg.ListenDNS, cfg.DNS = addresses[n], cfg.ListenHTTP, options
				}
			}
			configure := serve(0)
			c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
				gossiping(cfg)
				configure(cfg)
			}})
			server := c.Node(c.Leader("default"))
			g.c, g.at = c, server
			c.createAppToken(server, `node_prefix "n" { policy = "read" } service "web" { policy = "read" } service "db" { policy = "read" }
				query "open" { policy = "read" } query "owned" { policy = "read" } query "t-" { policy = "read" }`)
			setDNSRules, setQueryRules := c.tokenWithPolicy(server, "dns", dnsSecret), c.tokenWithPolicy(server, "query", querySecret)
			client := c.clientOn(c.net.base, "client", "a", serve(1))
			c.awaitResponse(client, "/v1/catalog/node/client"+asRoot, `"Node":"client"`)
			for range 4 {
				setDNSRules(g.rules())
				setQueryRules(g.rules())
				g.round([]endpoint{server, client}, addresses, seen)
			}
		})
	}
	for _, code := range []api.ReasonCode{
		api.ReasonCheck, api.ReasonNodeCheck, api.ReasonMaintenance, api.ReasonWarning, api.ReasonTag, api.ReasonMetadata, api.ReasonPermission,
		api.ReasonAddress, api.ReasonRecordType, api.ReasonName, api.ReasonSuperseded, api.ReasonNotFound, api.ReasonLimit, api.ReasonForeign,
	} {
		if !seen[code] {
			t.Errorf("no generated case has the reason %s", code)
		}
	}
	if seen[api.ReasonStale] || seen[api.ReasonDNSFails] {
		t.Errorf("a healthy cluster has the reasons %v", seen)
	}
}

// round checks one catalog, and removes it.
func (g *catalogGenerator) round(nodes []endpoint, addresses []string, seen map[api.ReasonCode]bool) {
	c, questions := g.c, g.questions()
	restricted := func() (all []string) {
		time.Sleep(2 * time.Second) // virtual: the views and the cached tokens become current
		for _, at := range nodes {
			for _, question := range append([]string{"web", "wed", "secret"}, questions...) {
				text, _ := c.explainDNS(at, appToken, question)
				all = append(all, text)
			}
			all = append(all, c.expectResponse(at, "GET /v1/health/summary?token="+appToken, "", http.StatusOK, "web"))
		}
		return all
	}
	readable, hidden := []string{"n1", "n2", "n3"}, []string{"x1", "x2"}
	for _, name := range readable {
		g.node(name)
		g.instance(name, "web")
		g.instance(name, g.pick("web", "db"))
	}
	queries := []string{g.query("open", "", ""), g.query("owned", "", querySecret), g.query("t-", "name_prefix_match", "")}
	before := restricted()
	for _, name := range hidden {
		g.node(name)
		g.instance(name, "web")
		g.instance(name, g.pick("web", "db"))
		g.instance(g.pick(readable...), g.pick("secret", "wea"))
	}
	queries = append(queries, g.query("opea", "", ""), g.query(g.pick("t-web", "opem"), "", ""))
	for n, after := range restricted() {
		if after != before[n] {
			c.tb.Errorf("hidden entries change an explanation from\n%s\nto\n%s", before[n], after)
		}
	}
	for n, at := range nodes {
		for _, question := range questions {
			c.compareWithDNS(at, addresses[n], question, seen)
		}
	}
	for _, name := range slices.Concat(readable, hidden) {
		c.putJSON(g.at, "PUT /v1/catalog/deregister", api.CatalogDeregistration{Node: name})
	}
	for _, id := range queries {
		c.expectResponse(g.at, "DELETE /v1/query/"+id+asRoot, "", http.StatusOK, "")
	}
}

// expectExplained checks that the explanation of a question has each text.
func (c *Cluster) expectExplained(at endpoint, question string, want ...string) {
	c.tb.Helper()
	text, _ := c.explainDNS(at, "root", question)
	for _, part := range want {
		if !strings.Contains(text, part) {
			c.tb.Errorf("the explanation of %s lacks %s:\n%s", question, part, text)
		}
	}
}

// An explanation names the faults of the node itself, with TLS and default deny, and without a leader.
func TestExplainedFaults(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		issue, port := ownCA(t), 8600
		serve := func(cfg *node.Config) {
			port++
			cfg.DNSAddress, cfg.ListenDNS = fmt.Sprint("127.0.0.1:", port), cfg.ListenHTTP
		}
		c := New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
			secured(issue)(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root", DNSToken: dnsSecret})(cfg)
			serve(cfg)
		}})
		leader, lagging := c.Node(c.Leader("default")), c.Follower("default")
		c.awaitResponse(leader, "/v1/acl/token/self"+asRoot, "Initial Management")
		start := func(name, token string, configure func(*node.Config)) *node.Client {
			client := c.clientOn(&view{net: c.net, node: name}, name, "a", withACLBlock(node.ACLConfig{DNSToken: token}), configure, func(cfg *node.Config) {
				cfg.Security, cfg.HTTPSAddress = issue(clientNodeRole, name), "127.0.0.1:0"
			})
			c.awaitResponse(client, "/v1/catalog/node/"+name+asRoot, `"Node":"`+name)
			return client
		}
		web, anonymous, silent := start("web", dnsSecret, serve), start("anonymous", "", serve), start("silent", dnsSecret, func(*node.Config) {})
		for _, name := range []string{"u", "v", "w", "x"} {
			c.registerInstance(leader, name, "passing")
		}
		c.registerInstance(leader, "y", "critical")

		c.expectExplained(leader, "shop", "SERVFAIL, because the DNS token does not exist")
		c.expectExplained(web, "shop", "SERVFAIL, because the DNS token does not exist")
		c.tokenWithPolicy(leader, "dns", dnsSecret)(`node_prefix "" { policy = "read" } service_prefix "" { policy = "read" }`)
		time.Sleep(time.Minute) // virtual: the client node forgets the refusal
		c.expectExplained(web, "shop", `"included":true`, `of the service is critical","check":"alive","since":"2`, "over UDP without EDNS to 3 records")
		c.expectExplained(web, "shpo.service.consul", `"suggestion":"shop"`)
		c.expectExplained(anonymous, "shop", `anonymous token, which lacks service:read on \"shop\"`)
		c.expectExplained(silent, "shop", "does not serve DNS")
		c.putJSON(leader, "PUT /v1/catalog/register", api.CatalogRegistration{Node: "x", SkipNodeUpdate: true, Service: &api.NodeService{Service: "shop.eu"}})
		c.expectExplained(web, "shop.eu", "not a single DNS label")
		for _, query := range []string{"", "&name=a..b", "&name=shop&type=AXFR", "&name=shop&type=B", "&name=a&service=a", "&name=shop&partition=other"} {
			c.expectResponse(web, "GET /v1/agent/explain"+asRoot+query, "", http.StatusBadRequest, "")
		}

		c.Data(lagging).Slow(300 * time.Millisecond)
		c.registerInstance(leader, "x", "critical")
		c.registerInstance(leader, "z", "passing")
		c.putJSON(leader, "PUT /v1/catalog/deregister", api.CatalogDeregistration{Node: "w"})
		c.expectExplained(c.Node(lagging), "shop", "another address, health or tags", "does not have this entry yet", "no longer in the catalog")
		c.Data(lagging).Slow(0)
		time.Sleep(time.Second) // virtual: the view is current

		for _, name := range c.Names() {
			if name != lagging {
				c.Stop(name)
			}
		}
		c.expectExplained(c.Node(lagging), "shop", `"included":true`, `"no_leader"`)
		c.Stop(lagging)
		c.expectExplained(web, "shop", `"included":true`, `"check":"alive"`, `"no_leader"`)
	})
}

func TestExplainOtherDatacenter(t *testing.T) {
	t.Parallel() // in real time: other datacenters are always dialed by TCP
	west := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) { cfg.Datacenter = "west" }})
	c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
		withACLBlock(node.ACLConfig{InitialManagementToken: "root", DNSToken: "root"})(cfg)
		cfg.Datacenters = []node.Datacenter{{Name: "west", Addresses: []string{west.Node("a").HTTPAddr()}}}
	}})
	here, there := c.Node(c.Leader("default")), west.Node(west.Leader("default"))
	c.createAppToken(here, `service "shop" { policy = "read" } node "x" { policy = "read" } query "near" { policy = "read" }`)
	west.registerInstance(there, "x", "critical")
	west.registerInstance(there, "y", "passing")
	c.putJSON(here, "POST /v1/query", map[string]any{"Name": "near", "Service": api.ServiceQuery{Service: "shop", Failover: api.QueryFailover{Datacenters: []string{"west"}}}})

	const explain = "/v1/agent/explain?token=root&name="
	c.awaitResponse(here, explain+"shop.service.west.consul", `"datacenter":"west","node":"x","service":"shop","service_id":"shop","address":"192.0.2.120","included":false,"reasons":[{"code":"check"`)
	c.awaitResponse(here, explain+"shop.service.wets.consul", `"suggestion":"west"`)
	c.awaitResponse(here, explain+"near.query.consul", `"datacenter":"west","node":"y"`)
	Eventually(t, "a token that may not read the other datacenter to be refused", func() error {
		if status, text := c.request(here, http.MethodGet, "/v1/agent/explain?name=shop.service.west.consul&token="+appToken, ""); status != http.StatusForbidden {
			return fmt.Errorf("%d %s", status, text)
		}
		return nil
	})
	c.awaitResponse(here, "/v1/agent/explain?name=near.query.consul&token="+appToken, `"instances":[]`)
}

// A service without checks of its own is as healthy as its nodes.
func TestSummaryIncludesNodeChecks(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		a := c.Node(c.Leader("default"))
		register := func(node, status, service string) {
			c.putJSON(a, "PUT /v1/catalog/register", api.CatalogRegistration{
				Node: node, Address: "192.0.2.1", Service: &api.NodeService{Service: service, Tags: []string{node}}, Check: &api.HealthCheck{CheckID: "up", Status: status},
			})
		}
		register("x", "passing", "api")
		register("x", "passing", "web")
		register("y", "critical", "web")
		c.expectResponse(a, "GET /v1/health/summary", "", http.StatusOK, `[{"name":"web","tags":["x","y"],"status":"critical","passing":1,"warning":0,"critical":1},{"name":"api"`)
		register("y", "warning", "web")
		c.expectResponse(a, "GET /v1/health/summary", "", http.StatusOK, `[{"name":"web","tags":["x","y"],"status":"warning","passing":1,"warning":1,"critical":0},`)
	})
}
