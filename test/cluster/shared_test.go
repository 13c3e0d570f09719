// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const appToken = "6f1b0c52-0000-4000-8000-000000000002"

// createAppToken creates appToken with the management token "root", and returns its accessor ID.
func (c *Cluster) createAppToken(at *node.Node, rules string) string {
	c.tb.Helper()
	c.awaitResponse(at, "/v1/acl/token/self?token=root", "Initial Management")
	c.expectResponse(at, "PUT /v1/acl/policy?token=root", fmt.Sprintf(`{"Name": "app", "Rules": %q}`, rules), http.StatusOK, "")
	var token api.ACLToken
	text := c.expectResponse(at, "PUT /v1/acl/token?token=root", `{"SecretID": "`+appToken+`", "Policies": [{"Name": "app"}]}`, http.StatusOK, "")
	if err := json.Unmarshal([]byte(text), &token); err != nil {
		c.tb.Fatal(err)
	}
	return token.AccessorID
}

// Limits and revocation hold through a client node, with TLS and default-deny ACLs, on servers that have just restarted.
func TestSharedCluster(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const rate, app = 4, "token=" + appToken
		issue := ownCA(t)
		c := New(t, Options{ID: clusterID, Configure: func(cfg *node.Config) {
			secured(issue)(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
			cfg.Limits = node.Limits{DataQuota: 64 << 10, Read: node.Rate{PerClient: rate}, Write: node.Rate{PerClient: rate}}
		}})
		accessor := c.createAppToken(c.Node(c.Leader("default")), `key_prefix "app/" { policy = "write" } service "app" { policy = "write" }`)
		web := c.clientOn(&view{net: c.net, node: "web"}, "web", "a", withACLBlock(node.ACLConfig{}), func(cfg *node.Config) {
			cfg.Security, cfg.HTTPSAddress = issue(clientNodeRole, "web"), "127.0.0.1:0"
		})
		c.expectResponse(web, "PUT /v1/kv/app/k?"+app, "v", http.StatusOK, "true")
		c.expectResponse(web, "PUT /v1/agent/service/register?"+app, `{"Name": "app"}`, http.StatusOK, "")
		restart := func() {
			for _, name := range c.Names() {
				c.Stop(name)
				c.Start(name)
			}
		}
		// exhaust sends requests until a rate limit refuses one.
		exhaust := func(method string, path func(i int) string, before int) {
			t.Helper()
			for i := range 100 {
				req, _ := http.NewRequestWithContext(t.Context(), method, "http://"+web.HTTPAddr()+path(i), http.NoBody)
				resp, err := c.http().Do(req)
				if err != nil {
					t.Fatal(err)
				}
				if _ = resp.Body.Close(); resp.StatusCode == http.StatusTooManyRequests && resp.Header.Get("Retry-After") == "1" {
					return
				} else if resp.StatusCode != before {
					t.Fatalf("%s %s: %s", method, path(i), resp.Status)
				}
			}
			t.Fatalf("%s %s was never limited", method, path(0))
		}
		invented := func(i int) string { return fmt.Sprint("/v1/kv/app/k?token=invented", i) }

		restart()
		c.expectResponse(web, "GET /v1/kv/app/k", "", http.StatusForbidden, "Permission denied")
		exhaust(http.MethodPut, func(int) string { return "/v1/kv/app/k?" + app }, http.StatusOK)
		exhaust(http.MethodPut, invented, http.StatusForbidden)
		c.expectResponse(web, "PUT /v1/kv/ballast?token=root", strings.Repeat("x", 64<<10), http.StatusOK, "true")

		restart()
		c.expectResponse(web, "PUT /v1/kv/app/new?"+app, "v", http.StatusInsufficientStorage, "limits.data_quota")
		c.expectResponse(web, "GET /v1/kv/app/k?"+app, "", http.StatusOK, "app/k")
		watch := make(chan string, 1)
		go func() {
			status, text := c.request(web, http.MethodGet, "/v1/kv/app/k?index=1000000&"+app, "")
			watch <- fmt.Sprint(status, " ", text)
		}()
		time.Sleep(time.Second) // virtual: the watch reaches a server
		if len(watch) > 0 {
			t.Fatalf("the watch did not wait: %s", <-watch)
		}
		c.expectResponse(web, "DELETE /v1/acl/token/"+accessor+"?token=root", "", http.StatusOK, "")
		if got := <-watch; got != "403 ACL not found" {
			t.Errorf("the watch of a deleted token ended with %s", got)
		}

		// An exhausted rate limit must not make the client node fall back on its cache of tokens.
		exhaust(http.MethodGet, invented, http.StatusForbidden)
		c.expectResponse(web, "PUT /v1/agent/service/deregister/app?"+app, "", http.StatusForbidden, "ACL not found")
		c.expectResponse(web, "DELETE /v1/kv/ballast?token=root", "", http.StatusOK, "true")
		c.expectResponse(web, "PUT /v1/kv/app/new?token=root", "v", http.StatusOK, "true")
	})
}

// A client node applies its limits separately to each token that the servers know. All unknown tokens share one limit.
func TestClientNodeVerifiesTokens(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		c.createAppToken(c.Node(c.Leader("default")), `key_prefix "" { policy = "read" }`)
		web := c.clientOn(c.net.base, "web", "a", func(cfg *node.Config) { cfg.Limits.Read.PerClient = 1 })
		c.awaitResponse(web, "/_status/ready", "ready")
		c.expectResponse(web, "GET /v1/agent/services?token=invented", "", http.StatusForbidden, "")
		c.expectResponse(web, "GET /v1/agent/services?token=another", "", http.StatusTooManyRequests, "")
		c.expectResponse(web, "GET /v1/agent/services?token=root", "", http.StatusOK, "")
		c.expectResponse(web, "GET /v1/agent/services?token="+appToken, "", http.StatusOK, "")
	})
}

// While no server responds, a client node uses the tokens in its cache unless acl.down_policy is "deny".
func TestDownPolicy(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const register, service = "PUT /v1/agent/service/register?token=root", `{"Name": "web"}`
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		c.awaitResponse(c.Node("a"), "/v1/acl/token/self?token=root", "Initial Management")
		extends := c.clientOn(c.net.base, "extends", "a", withACLBlock(node.ACLConfig{}))
		denies := c.clientOn(c.net.base, "denies", "a", withACLBlock(node.ACLConfig{DenyWhenDown: true, RecoveryToken: "recovery"}))
		c.expectResponse(extends, register, service, http.StatusOK, "")
		c.expectResponse(denies, register, service, http.StatusOK, "")
		c.Stop("a")
		c.expectResponse(extends, register, service, http.StatusOK, "")
		c.expectResponse(denies, register, service, http.StatusInternalServerError, "No cluster leader")
		c.expectResponse(denies, "GET /v1/agent/services?token=root", "", http.StatusInternalServerError, "No cluster leader")
		c.expectResponse(denies, "GET /v1/agent/self?token=recovery", "", http.StatusOK, "")
		c.Start("a")
		c.awaitResponse(denies, "/v1/agent/services?token=root", "web")
	})
}

// DNS returns what acl.tokens.dns may read, on a server and on a client node.
func TestDNSToken(t *testing.T) {
	t.Parallel() // in real time: DNS needs a real socket
	ports := freeport.GetN(t, 2)
	addresses := []string{fmt.Sprint("127.0.0.1:", ports[0]), fmt.Sprint("127.0.0.1:", ports[1])}
	c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
		gossiping(cfg)
		withACLBlock(node.ACLConfig{InitialManagementToken: "root", DNSToken: appToken})(cfg)
		cfg.DNSAddress = addresses[0]
	}})
	server := c.Node(c.Leader("default"))
	c.createAppToken(server, `service "public" { policy = "read" } node_prefix "" { policy = "read" }`)
	c.clientOn(c.net.base, "web", "a", withACLBlock(node.ACLConfig{DNSToken: appToken}), func(cfg *node.Config) { cfg.DNSAddress = addresses[1] })
	want := map[string]int{"public": dns.RcodeSuccess, "private": dns.RcodeNameError}
	for name := range want {
		c.expectResponse(server, "PUT /v1/catalog/register?token=root", `{"Node": "n", "Address": "192.0.2.1", "Service": {"Service": "`+name+`"}}`, http.StatusOK, "")
	}
	for _, address := range addresses {
		for name, code := range want {
			Eventually(t, address+" to respond for "+name, func() error {
				m, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion(name+".service.consul.", dns.TypeA), address)
				if err == nil && (m.Rcode != code || (len(m.Answer) == 1) != (code == dns.RcodeSuccess)) {
					err = fmt.Errorf("%v", m)
				}
				return err
			})
		}
	}
	c.expectResponse(server, "GET /v1/catalog/service/public", "", http.StatusOK, "[]") // HTTP does not use the token
}
