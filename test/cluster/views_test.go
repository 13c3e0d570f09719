// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A reading is the response to a read of the catalog.
type reading struct {
	status int
	header http.Header
	body   string
}

func (r reading) fromView() bool { return r.header.Get("X-Consul-Query-Backend") == "streaming" }
func (r reading) index() string  { return r.header.Get("X-Consul-Index") }

// read sends a GET, with an optional Cache-Control header. It may be called from any goroutine.
func (c *Cluster) read(at interface{ HTTPAddr() string }, path string, cacheControl ...string) reading {
	req, _ := http.NewRequestWithContext(c.tb.Context(), http.MethodGet, "http://"+at.HTTPAddr()+path, nil)
	req.Header["Cache-Control"] = cacheControl
	resp, err := c.http().Do(req)
	if err != nil {
		return reading{body: err.Error()}
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body) // the caller checks it
	return reading{resp.StatusCode, resp.Header, string(body)}
}

// awaitView reads until a view serves a response that contains want.
func (c *Cluster) awaitView(at *node.Client, path, want string) (r reading) {
	c.tb.Helper()
	Eventually(c.tb, "a view of "+path+" to contain "+want, func() error {
		if r = c.read(at, path); !r.fromView() || !strings.Contains(r.body, want) {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	return r
}

// watchAfter starts a blocking query, and returns once that waits. It needs virtual time.
func (c *Cluster) watchAfter(at *node.Client, path string, last reading) <-chan reading {
	c.tb.Helper()
	result := make(chan reading, 1)
	go func() { result <- c.read(at, path+"&index="+last.index()) }()
	if time.Sleep(time.Second); len(result) > 0 {
		c.tb.Fatalf("%s did not wait: %+v", path, <-result)
	}
	return result
}

func (c *Cluster) registerInstance(at interface{ HTTPAddr() string }, name, status string) {
	c.tb.Helper()
	c.expectResponse(at, "PUT /v1/catalog/register?token=root", fmt.Sprintf(`{"Node": %[1]q, "Address": "192.0.2.%[2]d", "NodeMeta": {"rack": %[1]q},
		"Service": {"Service": "shop", "Tags": [%[1]q]}, "Check": {"CheckID": "alive", "ServiceID": "shop", "Status": %[3]q}}`, name, name[0], status), http.StatusOK, "")
}

// lookUpOverTCP returns the response code and the answers of a node whose DNS listens in the cluster's network.
func (c *Cluster) lookUpOverTCP(address, name string, qtype uint16) string {
	c.tb.Helper()
	conn := &dns.Conn{Conn: c.connect(address)}
	defer conn.Close()
	if err := conn.WriteMsg(new(dns.Msg).SetQuestion(name, qtype)); err != nil {
		c.tb.Fatal(err)
	}
	m, err := conn.ReadMsg()
	if err != nil {
		c.tb.Fatal(err)
	}
	text := dns.RcodeToString[m.Rcode]
	for _, answer := range m.Answer {
		text += " " + strings.TrimPrefix(answer.String(), answer.Header().String())
	}
	return text
}

// Views work with TLS and default deny, across restarts, a restore, an outage and a revocation.
func TestViews(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const shop, names = "/v1/health/service/shop?token=" + appToken, "127.0.0.1:8600"
		issue := ownCA(t)
		c := New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
			secured(issue)(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		accessor := c.createAppToken(c.Node(c.Leader("default")), `service "shop" { policy = "read" } node "x" { policy = "read" } node "y" { policy = "read" }`)
		web := c.clientOn(&view{net: c.net, node: "web"}, "web", "a", withACLBlock(node.ACLConfig{DNSToken: appToken}), func(cfg *node.Config) {
			cfg.Security, cfg.HTTPSAddress = issue(clientNodeRole, "web"), "127.0.0.1:0"
			cfg.DNSAddress, cfg.ListenDNS = names, c.net.base.Listen
		})
		resolves := func(name string, qtype uint16, want string) {
			t.Helper()
			if got := c.lookUpOverTCP(names, name, qtype); got != want {
				t.Fatalf("%s: got %s, want %s", name, got, want)
			}
		}
		for name, status := range map[string]string{"x": "passing", "y": "critical", "z": "passing"} {
			c.registerInstance(web, name, status)
		}
		for _, token := range []string{"root", appToken, ""} {
			c.awaitView(web, "/v1/health/service/shop?stale&token="+token, "")
			for _, query := range []string{
				"health/service/SHOP?", "health/service/shop?passing", "health/service/shop?tag=X&pretty", "catalog/service/shop?node-meta=rack:y",
				"health/checks/shop?", "health/service/shop?filter=Node.Node+!%3D+x",
			} {
				path := "/v1/" + query + "&token=" + token
				got, want := c.awaitView(web, path, ""), c.read(c.Node(c.Leader("default")), path)
				for _, r := range []reading{got, want} {
					r.header.Del("X-Consul-Query-Backend")
					r.header.Del("Date")
				}
				if diff := cmp.Diff(want, got, cmp.AllowUnexported(reading{})); diff != "" {
					t.Errorf("%s differs from the server's response:\n%s", path, diff)
				}
			}
		}
		for query, status := range map[string]int{
			"&consistent": http.StatusOK, "&near=_agent": http.StatusOK, "&filter=(": http.StatusBadRequest, "&index=x": http.StatusBadRequest,
			"&dc=west": http.StatusInternalServerError, "&partition=none": http.StatusNotFound,
		} {
			if r := c.read(web, shop+query); r.status != status || r.fromView() {
				t.Errorf("%s: %+v", query, r)
			}
		}
		resolves("shop.service.consul.", dns.TypeA, "NOERROR 192.0.2.120")
		resolves("x.node.consul.", dns.TypeA, "NOERROR 192.0.2.120")
		resolves("z.node.consul.", dns.TypeA, "NXDOMAIN")
		resolves("120.2.0.192.in-addr.arpa.", dns.TypePTR, "NOERROR x.node.dc1.consul.")
		resolves("122.2.0.192.in-addr.arpa.", dns.TypePTR, "REFUSED")
		if r := c.read(web, "/v1/catalog/nodes?dns-address=192.0.2.121&token=root"); strings.Count(r.body, `"Node"`) != 1 {
			t.Errorf("a reverse lookup fetches %s", r.body)
		}

		archive := c.expectResponse(web, "GET /v1/snapshot?token=root", "", http.StatusOK, "")
		watch := c.watchAfter(web, shop+"&stale&passing", c.awaitView(web, shop, ""))
		for _, name := range c.Names() {
			c.Stop(name)
			c.Start(name)
		}
		c.registerInstance(web, "y", "passing")
		last := <-watch
		if !last.fromView() || !strings.Contains(last.body, `"Node":"y"`) {
			t.Fatalf("after restarts: %+v", last)
		}
		watch = c.watchAfter(web, shop+"&passing", c.awaitView(web, shop, ""))
		c.expectResponse(web, "PUT /v1/snapshot?token=root", archive, http.StatusOK, "")
		if last = <-watch; last.status != http.StatusOK || strings.Contains(last.body, `"Node":"y"`) {
			t.Fatalf("after a restore: %+v", last)
		}

		watch = c.watchAfter(web, shop, c.awaitView(web, shop, ""))
		for _, name := range c.Names() {
			c.Kill(name)
		}
		if r := <-watch; r.status != http.StatusInternalServerError || r.body != node.ErrNoLeader.Error() {
			t.Errorf("a watch without servers: %+v", r)
		}
		time.Sleep(time.Minute)
		start := time.Now()
		resolves("shop.service.consul.", dns.TypeA, "NOERROR 192.0.2.120")
		resolves("x.node.consul.", dns.TypeA, "NOERROR 192.0.2.120")
		for _, r := range []reading{
			c.read(web, shop+"&stale"), c.read(web, shop+"&max_stale=1h"), c.read(web, shop+"&cached"), c.read(web, shop+"&cached", "max-age=30, stale-if-error=3600"),
		} {
			if r.index() != last.index() || r.header.Get("X-Consul-KnownLeader") != "false" || time.Since(start) > time.Second {
				t.Errorf("without servers, after %v: %+v", time.Since(start), r)
			}
		}
		for _, r := range []reading{c.read(web, shop), c.read(web, shop+"&max_stale=30s"), c.read(web, shop+"&cached", "max-age=30"), c.read(web, shop+"&cached", "no-cache")} {
			if r.status != http.StatusInternalServerError {
				t.Errorf("an outdated view was served: %+v", r)
			}
		}

		for _, name := range c.Names() {
			c.Start(name)
		}
		watch = c.watchAfter(web, shop+"&cached", c.awaitView(web, shop, ""))
		Eventually(t, "the status to name a server", func() error { // it names none while the node moves to another
			if views := web.Stores().Views; views == nil || views.Server == "" {
				return fmt.Errorf("it has %+v", views)
			}
			return nil
		})
		c.expectResponse(web, "DELETE /v1/acl/token/"+accessor+"?token=root", "", http.StatusOK, "")
		c.registerInstance(web, "y", "passing")
		if r := <-watch; r.status != http.StatusForbidden {
			t.Errorf("the watch of a deleted token: %+v", r)
		}
		resolves("shop.service.consul.", dns.TypeA, "SERVFAIL")
	})
}

// viewlessNetwork makes servers refuse views, by changing the path that client nodes request.
type viewlessNetwork struct {
	node.Network
	refuses *atomic.Bool
}

// Dial implements node.Network.
func (n viewlessNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return viewlessConn{conn, n.refuses}, nil
}

type viewlessConn struct {
	net.Conn
	refuses *atomic.Bool
}

// Write implements net.Conn.
func (c viewlessConn) Write(b []byte) (int, error) {
	if c.refuses.Load() {
		b = bytes.Replace(b, []byte("/_link/views"), []byte("/_kiln/views"), 1)
	}
	return c.Conn.Write(b)
}

func TestViewsFallBackToTheRelay(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const shop, names = "/v1/health/service/shop?cached", "127.0.0.1:8600"
		c := New(t, Options{Servers: 1, Configure: gossiping})
		always := viewlessNetwork{c.net.base, new(atomic.Bool)}
		always.refuses.Store(true)
		refused := c.clientOn(always, "refused", "a", func(cfg *node.Config) { cfg.DNSAddress, cfg.ListenDNS = names, c.net.base.Listen })
		disabled := c.clientOn(c.net.base, "disabled", "a", func(cfg *node.Config) { cfg.Restrictions.DisableCache = true })
		c.awaitResponse(refused, "/v1/health/node/refused", "passing")
		for cl, cache := range map[*node.Client]string{refused: "HIT", disabled: ""} {
			c.registerInstance(cl, "x", "critical")
			watch := c.watchAfter(cl, shop, c.read(cl, shop))
			c.registerInstance(cl, "x", "passing")
			r, views := <-watch, cl.Stores().Views
			if r.fromView() || !strings.Contains(r.body, "passing") || r.header.Get("X-Cache") != cache || (views != nil && views.Server != "") {
				t.Errorf("%+v, with the views %+v", r, views)
			}
		}
		if got := c.lookUpOverTCP(names, "shop.service.consul.", dns.TypeA); got != "NOERROR 192.0.2.120" {
			t.Error(got)
		}

		// A blocking query that loses its view waits only for the rest of its time.
		network := viewlessNetwork{c.net.base, new(atomic.Bool)}
		web := c.clientOn(network, "web", "a")
		last, start := c.awaitView(web, shop, ""), time.Now()
		if views := c.Node("a").Stores().Views; views == nil || views.Connections != 1 || views.Subscriptions != 1 {
			t.Errorf("the server's status has %+v", views)
		}
		watch := c.watchAfter(web, shop+"&wait=1m", last)
		time.Sleep(20 * time.Second)
		network.refuses.Store(true)
		c.Stop("a")
		c.Start("a")
		if r := <-watch; r.fromView() || r.index() != last.index() || time.Since(start) < time.Minute || time.Since(start) > 70*time.Second {
			t.Errorf("after %v: %+v", time.Since(start), r)
		}
	})
}
