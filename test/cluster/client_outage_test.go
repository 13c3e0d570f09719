// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// The secrets of the tokens that enableACLsBySettings leaves.
const (
	managerSecret = "6f1b0c52-0000-4000-8000-0000000000b1"
	readerSecret  = "6f1b0c52-0000-4000-8000-0000000000b2"
	apiSecret     = "6f1b0c52-0000-4000-8000-0000000000b3" // may register the service api
	deletedSecret = "6f1b0c52-0000-4000-8000-0000000000b4"
)

var outageSecrets = map[string]string{"no": "", "management": managerSecret, "read-only": readerSecret, "service": apiSecret, "deleted": deletedSecret}

// confidential is part of every entry that a token needs a permission to see.
const confidential = "confidential"

// enableACLsBySettings enables ACLs through the server "a", as Terraform does: no node has an acl block.
func (c *Cluster) enableACLsBySettings(defaultPolicy string) {
	c.tb.Helper()
	a, as := c.Node("a"), "?token="+managerSecret
	c.expectResponse(a, "PUT /v1/operator/settings", `{"settings": {"acl.enabled": "true"}}`, http.StatusOK, "")
	c.awaitResponse(a, "/v1/acl/token/self", "Anonymous")
	c.expectResponse(a, "PUT /v1/acl/bootstrap", `{"BootstrapSecret": "`+managerSecret+`"}`, http.StatusOK, "")
	c.expectResponse(a, "PUT /v1/operator/settings"+as, `{"settings": {"acl.default_policy": "`+defaultPolicy+`"}}`, http.StatusOK, "")
	c.expectResponse(a, "PUT /v1/acl/token"+as, `{"SecretID": "`+readerSecret+`", "Policies": [{"Name": "builtin/global-read-only"}]}`, http.StatusOK, "")
	c.expectResponse(a, "PUT /v1/acl/token"+as, `{"SecretID": "`+apiSecret+`", "ServiceIdentities": [{"ServiceName": "api"}]}`, http.StatusOK, "")
	c.expectResponse(a, "PUT /v1/acl/token"+as, `{"AccessorID": "`+unknownID+`", "SecretID": "`+deletedSecret+`", "Policies": [{"Name": "global-management"}]}`, http.StatusOK, "")
	c.expectResponse(a, "DELETE /v1/acl/token/"+unknownID+as, "", http.StatusOK, "")
}

// A clientHost runs a client node that keeps its address and its directory across restarts.
type clientHost struct {
	*node.Client

	c   *Cluster
	cfg node.Config
	dir string
}

func (c *Cluster) newClientHost(name string, configure ...func(*node.Config)) *clientHost {
	port := c.net.freePorts(c.tb, 1)[0]
	c.net.mu.Lock()
	c.net.names[net.JoinHostPort("127.0.0.1", strconv.Itoa(port))] = name
	c.net.mu.Unlock()
	m := &clientHost{c: c, dir: c.tb.TempDir(), cfg: node.Config{
		Node: name, NodeID: "node-" + name, BindAddress: "127.0.0.1", ServerPort: port, HTTPAddress: "127.0.0.1:0", Version: "test",
		Network: &view{net: c.net, node: name}, ListenHTTP: c.net.listenHTTP, Logger: c.logger(name), Gossip: &node.Gossip{Probe: c.probe()},
	}}
	for _, s := range c.servers {
		m.cfg.Gossip.Join = append(m.cfg.Gossip.Join, s.Address)
	}
	for _, change := range configure {
		change(&m.cfg)
	}
	c.tb.Cleanup(m.stop)
	return m
}

func (m *clientHost) start() {
	m.c.tb.Helper()
	var err error
	m.Client, err = node.StartClient(m.cfg, m.dir)
	if err != nil {
		m.c.tb.Fatal(err)
	}
}

func (m *clientHost) stop() {
	if m.Client != nil {
		m.c.stopClient(m.Client)
		m.Client = nil
	}
}

// An outageRequest is a request of the route table with the name of a token.
type outageRequest struct{ method, path, token string }

// local reports whether Consul's agent serves the request itself.
func (r outageRequest) local() bool {
	return slices.ContainsFunc([]string{"/v1/agent/", "/v1/event/list", "/debug/"}, func(prefix string) bool { return strings.HasPrefix(r.path, prefix) })
}

// outageRequests returns every request that could succeed without a leader: those for the node itself, and stale reads.
func outageRequests() (all []outageRequest) {
	var requests []outageRequest
	for _, route := range node.Routes() {
		for _, method := range route.Methods {
			r := outageRequest{method: method, path: route.Path}
			switch {
			case !strings.HasSuffix(r.path, "/"), r.path == "/v1/agent/join/":
			case method == http.MethodGet:
				r.path += "web"
			default:
				r.path += unknownID
			}
			if r.local() || method == http.MethodGet && strings.HasPrefix(r.path, "/v1/") {
				requests = append(requests, r)
			}
		}
	}
	requests = append(requests, outageRequest{method: http.MethodGet, path: "/v1/query/web/execute"})
	for _, r := range requests {
		for r.token = range outageSecrets {
			all = append(all, r)
		}
	}
	return all
}

type outageResponse struct {
	status  int
	reveals bool // it has confidential data
	took    time.Duration
}

// sendAll sends requests, a few at a time.
func (c *Cluster) sendAll(to endpoint, requests []outageRequest) []outageResponse {
	responses, turns := make([]outageResponse, len(requests)), make(chan struct{}, 48)
	var wg sync.WaitGroup
	for i, r := range requests {
		if r.path == "/v1/snapshot" { // a server limits concurrent snapshots
			responses[i] = c.sendOne(to, r)
			continue
		}
		turns <- struct{}{}
		wg.Go(func() {
			defer func() { <-turns }()
			responses[i] = c.sendOne(to, r)
		})
	}
	wg.Wait()
	return responses
}

func (c *Cluster) sendOne(to endpoint, r outageRequest) outageResponse {
	ctx, cancel := context.WithTimeout(c.tb.Context(), time.Minute)
	defer cancel()
	body := ""
	if r.method != http.MethodGet {
		body = `{"Name": "api"}`
	}
	req, err := http.NewRequestWithContext(ctx, r.method, "http://"+to.HTTPAddr()+r.path+"?stale", strings.NewReader(body))
	if err != nil {
		c.tb.Error(err)
		return outageResponse{}
	}
	req.Header.Set("X-Consul-Token", outageSecrets[r.token])
	start := time.Now()
	resp, err := c.http().Do(req)
	if err != nil {
		c.tb.Errorf("%v: %v", r, err)
		return outageResponse{}
	}
	defer resp.Body.Close()
	got := outageResponse{status: resp.StatusCode, took: time.Since(start)}
	if r.path != "/v1/agent/monitor" && r.path != "/v1/agent/metrics/stream" {
		text, _ := io.ReadAll(resp.Body) // a part can reveal data too
		got.reveals = strings.Contains(string(text), confidential)
	}
	return got
}

// An outage is what happens to a client node while the cluster has no leader.
type outage struct {
	name     string
	survivor bool                   // the server "a" keeps running
	restart  func(dir string) error // if set, the node restarts after it has been called
}

func keepFiles(string) error    { return nil }
func loseMode(dir string) error { return os.Remove(filepath.Join(dir, "acl-mode.json")) }
func damageMode(dir string) error {
	name := filepath.Join(dir, "acl-mode.json")
	text, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	return os.WriteFile(name, []byte(strings.NewReplacer("deny", "off", "allow", "off").Replace(string(text))), 0o600)
}

// TestClientNodeWithoutLeader checks two rules for every route and token. Without a leader, a client node never allows more than
// with one. And it promptly serves what Consul's agent serves: its own endpoints, and the stale reads that a surviving server answers.
func TestClientNodeWithoutLeader(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	running, restarted := outage{"one server", true, nil}, outage{"one server, restart", true, keepFiles}
	wiped, damaged := outage{"one server, lost directory", true, os.RemoveAll}, outage{"one server, damaged file", true, damageMode}
	alone, restartedAlone := outage{"no server", false, nil}, outage{"no server, restart", false, keepFiles}
	wipedAlone := outage{"no server, lost directory", false, os.RemoveAll}
	for name, tc := range map[string]struct {
		policy  string // empty without ACLs
		block   bool   // the client node has an acl block
		outages []outage
	}{
		"no ACLs":           {"", false, []outage{running, restarted, wiped, alone, restartedAlone, wipedAlone}},
		"allow":             {"allow", false, []outage{running, restarted, wiped, restartedAlone}},
		"deny":              {"deny", false, []outage{running, restarted, wiped, damaged, alone, restartedAlone, {"no server, damaged file", false, damageMode}, {"no server, lost file", false, loseMode}}},
		"deny in the block": {"deny", true, []outage{running, restarted, wiped, wipedAlone}},
		"deny, host agent":  {"deny", false, []outage{wipedAlone}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				const names = "127.0.0.1:8600"
				c := New(t, Options{Configure: gossiping})
				c.awaitLevel("a", kv.LatestLevel())
				a, as := c.Node("a"), "?token="+managerSecret
				if tc.policy != "" {
					c.enableACLsBySettings(tc.policy)
				}
				c.expectResponse(a, "PUT /v1/kv/web"+as, confidential, http.StatusOK, "")
				c.expectResponse(a, "POST /v1/query"+as, `{"Name": "web", "Service": {"Service": "db"}, "Token": "`+readerSecret+`"}`, http.StatusOK, "")
				c.expectResponse(a, "PUT /v1/catalog/register"+as, `{"Node": "external", "Address": "192.0.2.1", "Service": {"Service": "db"}}`, http.StatusOK, "")
				m := c.newClientHost("m", func(cfg *node.Config) {
					cfg.DNSAddress, cfg.ListenDNS = names, c.net.base.Listen
					cfg.Definitions = serviceDefinitions(`{"name": "web", "tags": ["` + confidential + `"], "token": "` + managerSecret + `"}`)
					cfg.ExpectACLs = strings.Contains(name, "host agent")
					if tc.block {
						withACLBlock(node.ACLConfig{})(cfg)
					}
				})
				m.start()
				c.awaitResponse(m, "/v1/health/service/web"+as, confidential)
				requests := outageRequests()
				withLeader := c.sendAll(m, requests)

				m.stop() // so that every token is new to it
				m.start()
				c.awaitResponse(m, "/v1/agent/members"+as, `"Name":"a"`)
				c.Stop("b")
				c.Stop("c")
				time.Sleep(10 * time.Second)
				atServer := c.sendAll(a, requests)
				for _, o := range tc.outages {
					if !o.survivor && a != nil {
						c.Stop("a")
						a = nil
					}
					if o.restart != nil {
						m.stop()
						if err := o.restart(m.dir); err != nil {
							t.Fatal(err)
						}
						m.start()
					}
					time.Sleep(5 * time.Second)
					for i, got := range c.sendAll(m, requests) {
						r, want := requests[i], withLeader[i]
						served := r.local() && (o.survivor || tc.policy == "") || o.survivor && atServer[i].status < http.StatusInternalServerError && atServer[i].took < time.Second
						if !r.local() {
							want.status = atServer[i].status
						}
						switch {
						case withLeader[i].status == http.StatusForbidden && got.status != http.StatusForbidden && got.status < http.StatusInternalServerError, got.reveals && !want.reveals:
							t.Errorf("%s: %v is allowed more than with a leader: %+v, want %+v", o.name, r, got, want)
						case served && (got.status != want.status || got.took > 1500*time.Millisecond): // a registration waits a second for a leader
							t.Errorf("%s: %v is not served: %+v, want %+v", o.name, r, got, want)
						}
					}
					if !o.survivor {
						continue
					}
					for range 15 { // longer than any cache lasts
						start := time.Now()
						got := c.lookUpOverTCP(names, "web.query.consul.", dns.TypeA)
						c.expectResponse(m, "GET /v1/kv/web"+as+"&stale&raw", "", http.StatusOK, confidential)
						c.expectResponse(m, "GET /v1/agent/self"+as, "", http.StatusOK, "")
						if took := time.Since(start); got != "NOERROR 192.0.2.1" || took > 200*time.Millisecond {
							t.Fatalf("%s: the prepared query resolves to %q, and the reads took %v", o.name, got, took)
						}
						time.Sleep(time.Second)
					}
				}
			})
		})
	}
}

// localChanges has a request for each route that changes a node's services or checks. ID stands for an existing service that has a
// check with the same ID.
var localChanges = map[string]struct{ rest, body string }{
	"/v1/agent/service/register":     {"", `{"ID": "ID", "Name": "api", "Port": 1}`},
	"/v1/agent/service/deregister/":  {"ID", ""},
	"/v1/agent/service/maintenance/": {"ID?enable=true", ""},
	"/v1/agent/maintenance":          {"?enable=true", ""},
	"/v1/agent/check/register":       {"", `{"Name": "second-ID", "ServiceID": "ID", "TTL": "1h"}`},
	"/v1/agent/check/deregister/":    {"ID", ""},
	"/v1/agent/check/pass/":          {"ID", ""},
	"/v1/agent/check/warn/":          {"ID", ""},
	"/v1/agent/check/fail/":          {"ID", ""},
	"/v1/agent/check/update/":        {"ID", `{"Status": "critical"}`},
}

// A client node that cannot know that ACLs were enabled accepts every change. The catalog must then get exactly what it gets from
// a node that has the same requests with a leader. The test fails without the call of verify in the agent's round.
func TestChangesUnderAssumedACLs(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	var routes []string
	for _, route := range node.Routes() {
		changes := slices.Contains(route.Methods, http.MethodPut) && strings.HasPrefix(route.Path, "/v1/agent/") &&
			slices.ContainsFunc([]string{"service", "check", "maintenance"}, func(word string) bool { return strings.Contains(route.Path, word) })
		if _, listed := localChanges[route.Path]; changes != listed {
			t.Fatalf("localChanges does not match the route %s", route.Path)
		}
		if changes {
			routes = append(routes, route.Path)
		}
	}
	for token, secret := range outageSecrets {
		t.Run(token+" token", func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Servers: 1, Configure: gossiping})
				c.awaitLevel("a", kv.LatestLevel())
				a, as := c.Node("a"), "?token="+managerSecret
				assuming, informed := c.newClientHost("assuming"), c.newClientHost("informed")
				for _, m := range []*clientHost{assuming, informed} {
					m.start()
					c.awaitResponse(m, "/v1/health/node/"+m.cfg.Node, "passing")
					for i, route := range routes {
						status := "passing"
						if strings.Contains(route, "pass") {
							status = "critical"
						}
						c.expectResponse(m, "PUT /v1/agent/service/register"+as,
							fmt.Sprintf(`{"ID": "s%d", "Name": "api", "Check": {"CheckID": "s%[1]d", "TTL": "1h", "Status": %q}}`, i, status), http.StatusOK, "")
					}
				}
				assuming.stop()
				c.enableACLsBySettings("deny")
				time.Sleep(20 * time.Second) // until the other node has noticed
				c.Cut("assuming", "a", true)
				assuming.start()
				for _, m := range []*clientHost{assuming, informed} {
					send := func(path, body string) {
						separator := "?"
						if strings.Contains(path, "?") {
							separator = "&"
						}
						if status, text := c.request(m, http.MethodPut, path+separator+"token="+secret, body); status != http.StatusOK && m == assuming {
							t.Errorf("%s: %d %s", path, status, text)
						}
					}
					for i, route := range routes {
						id := strings.NewReplacer(`"ID":`, `"ID":`, `"ServiceID":`, `"ServiceID":`, "ID", fmt.Sprint("s", i))
						send(route+id.Replace(localChanges[route].rest), id.Replace(localChanges[route].body))
					}
					send("/v1/agent/service/register", `{"ID": "new", "Name": "api"}`)
					send("/v1/agent/service/register", `{"ID": "other", "Name": "vault"}`)
				}
				c.awaitResponse(assuming, "/_status/stores", "assumes that ACLs are disabled")
				assuming.stop()
				assuming.start()
				before := c.entriesOf(a, "assuming", as)
				c.Cut("assuming", "a", false)

				// Entries only move from their earlier state to the final one, so no refused change is visible at any time.
				want := c.entriesOf(a, "informed", as)
				for range 300 {
					for _, entry := range c.entriesOf(a, "assuming", as) {
						if !slices.Contains(want, entry) && !slices.Contains(before, entry) {
							t.Fatalf("the catalog has %s, which ACLs refuse", entry)
						}
					}
					time.Sleep(100 * time.Millisecond)
				}
				if got := c.entriesOf(a, "assuming", as); !slices.Equal(got, want) {
					t.Errorf("the catalog has\n%v, want\n%v", got, want)
				}
				c.expectResponse(assuming, "GET /v1/agent/self", "", http.StatusForbidden, "")
			})
		})
	}
}

// entriesOf describes the services and checks of a node in the catalog.
func (c *Cluster) entriesOf(at endpoint, name, query string) (entries []string) {
	c.tb.Helper()
	var list struct{ Services []api.NodeService }
	var checks []api.HealthCheck
	for path, into := range map[string]any{"/v1/catalog/node-services/": &list, "/v1/health/node/": &checks} {
		if err := json.Unmarshal([]byte(c.expectResponse(at, "GET "+path+name+query, "", http.StatusOK, "")), into); err != nil {
			c.tb.Fatal(err)
		}
	}
	for _, s := range list.Services {
		entries = append(entries, fmt.Sprintf("service %s:%d", s.ID, s.Port))
	}
	for _, check := range checks {
		if check.CheckID != "serfHealth" {
			entries = append(entries, fmt.Sprintf("check %s:%s", check.CheckID, check.Status))
		}
	}
	slices.Sort(entries)
	return entries
}

// A server that was cut off before ACLs were enabled must not serve a client node that denies by default, although the node has
// seen that policy at the other servers. The test fails without honorDeny.
func TestOutdatedServerRefusesStrictClientNode(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		c.awaitLevel("a", kv.LatestLevel())
		c.Put("a", "k", confidential)
		c.awaitResponse(c.Node("c"), "/v1/kv/k?stale&raw", confidential)
		c.Isolate("c", true)
		c.LeaderOther("default", "c")
		c.enableACLsBySettings("deny")
		m := c.newClientHost("m", withACLBlock(node.ACLConfig{}))
		m.start()
		c.awaitResponse(m, "/v1/kv/k?raw&token="+managerSecret, confidential)
		c.Stop("a")
		c.Stop("b")
		time.Sleep(5 * time.Second)
		c.expectResponse(m, "GET /v1/kv/k?stale", "", http.StatusForbidden, "does not deny by default")
	})
}

// A server that restarts without a quorum resolves no tokens, but its cached settings end the assumption of a new client node.
func TestRestartedServerReportsACLs(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		c.awaitLevel("a", kv.LatestLevel())
		c.enableACLsBySettings("deny")
		time.Sleep(5 * time.Second)
		for _, name := range c.Names() {
			c.Stop(name)
		}
		c.Start("a")
		m := c.newClientHost("m")
		m.start()
		c.expectResponse(m, "GET /v1/agent/self", "", http.StatusInternalServerError, "No cluster leader")
	})
}

// A token that the leader has refused does not return through a server that has missed its deletion, even after a restart.
func TestDeletedTokenStaysDeleted(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const self = "/v1/agent/self?token=" + deletedSecret
		c := New(t, Options{Configure: gossiping})
		c.awaitLevel("a", kv.LatestLevel())
		c.enableACLsBySettings("deny")
		a, as := c.Node("a"), "?token="+managerSecret
		c.expectResponse(a, "PUT /v1/acl/token"+as, `{"AccessorID": "`+unknownID+`", "SecretID": "`+deletedSecret+`", "Policies": [{"Name": "global-management"}]}`, http.StatusOK, "")
		m := c.newClientHost("m")
		m.start()
		c.awaitResponse(m, "/v1/agent/members"+as, `"Name":"c"`)
		c.awaitResponse(c.Node("c"), self, "Config")
		c.Cut("c", "a", true)
		c.Cut("c", "b", true)
		c.LeaderOther("default", "c")
		time.Sleep(5 * time.Second)
		c.expectResponse(a, "DELETE /v1/acl/token/"+unknownID+as, "", http.StatusOK, "")
		time.Sleep(time.Second)
		c.expectResponse(m, "GET "+self, "", http.StatusForbidden, "")
		c.Stop("a")
		c.Stop("b")
		for range 2 {
			time.Sleep(10 * time.Second)
			c.expectResponse(c.Node("c"), "GET "+self, "", http.StatusOK, "")
			c.expectResponse(m, "GET "+self, "", http.StatusInternalServerError, "No cluster leader")
			m.stop()
			m.start()
		}
	})
}

// A new client node with certificates denies until it has heard from its cluster, and the remedy that it names works.
func TestNewClientNodeWithCertificates(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		issue := ownCA(t)
		c := newStopped(t, Options{Servers: 1, ID: clusterID})
		m := c.newClientHost("m", func(cfg *node.Config) { cfg.Security, cfg.HTTPSAddress = issue(clientNodeRole, "m"), "127.0.0.1:0" })
		m.start()
		c.expectResponse(m, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusInternalServerError, "acl { enabled = false }")
		m.stop()
		m.cfg.NoACLs = true
		m.start()
		c.expectResponse(m, "PUT /v1/agent/service/register", `{"Name": "web"}`, http.StatusOK, "")
	})
}

// The servers do not know a node's owner token. Its changes under an assumption stand all the same, and it is not stored.
func TestOwnerNeedsNoVerification(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const owner = "6f1b0c52-0000-4000-8000-0000000000b5"
		c := New(t, Options{Servers: 1, Configure: gossiping})
		c.awaitLevel("a", kv.LatestLevel())
		c.enableACLsBySettings("deny")
		m := c.newClientHost("m", func(cfg *node.Config) { cfg.OwnerToken = func(secret string) bool { return secret == owner } })
		c.Cut("m", "a", true)
		m.start()
		c.expectResponse(m, "PUT /v1/agent/maintenance?enable=true&token="+owner, "", http.StatusOK, "")
		if text, err := os.ReadFile(filepath.Join(m.dir, "services", "node.json")); err != nil || strings.Contains(string(text), owner) {
			t.Errorf("the node has stored %s: %v", text, err)
		}
		c.Cut("m", "a", false)
		c.awaitResponse(c.Node("a"), "/v1/health/node/m?token="+managerSecret, "_node_maintenance")
	})
}
