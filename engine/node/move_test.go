// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

const moveToken = "3e1f7a52-0000-4000-8000-00000000000b"

// A consulMachine is a client node, and an imitation of a Consul agent that has the service web.
type consulMachine struct {
	t        *testing.T
	cfg      node.Config
	dir      string
	client   *node.Client
	services atomic.Pointer[string] // as the agent lists them
}

func newConsulMachine(t *testing.T, server string) *consulMachine {
	m := &consulMachine{t: t, dir: t.TempDir()}
	agent := httptest.NewServer(m)
	t.Cleanup(agent.Close)
	ports := freeport.GetN(t, 2)
	m.cfg = node.Config{
		Node: "web-1", NodeID: "node-web-1", BindAddress: "127.0.0.1", ServerPort: ports[0], HTTPAddress: "127.0.0.1:0", Version: "test",
		DNSAddress: fmt.Sprint("127.0.0.1:", ports[1]), Logger: hclog.New(&hclog.LoggerOptions{Name: "web-1", Output: t.Output()}), Gossip: &node.Gossip{Join: []string{server}},
	}
	m.cfg.Restrictions.ACL = node.ACLConfig{Enabled: true, Deny: true, DefaultToken: moveToken}
	m.cfg.Options.ConsulAgent = options.ConsulAgent{DataDir: t.TempDir(), HTTPAddress: agent.Listener.Addr().String()}
	m.register("192.0.2.1")
	t.Cleanup(m.stop)
	return m
}

// register replaces the agent's instance. Its address is also its ID.
func (m *consulMachine) register(address string) {
	service := fmt.Sprintf(`{"ID": %[1]q, "Service": "web", "Address": %[1]q}`, address)
	dir := filepath.Join(m.cfg.Options.ConsulAgent.DataDir, "services")
	err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, "web"), []byte(`{"Source": "remote", "Service": `+service+`}`), 0o600))
	if err != nil {
		m.t.Fatal(err)
	}
	m.services.Store(new(fmt.Sprintf("{%q: %s}", address, service)))
}

func (m *consulMachine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == "/v1/agent/services":
		fmt.Fprint(w, *m.services.Load())
	case strings.HasPrefix(r.URL.Path, "/v1/agent/"):
		fmt.Fprint(w, "{}")
	case r.URL.Query().Has("index"):
		<-r.Context().Done()
	default:
		fmt.Fprintf(w, "consul, with the token %q", r.Header.Get("X-Consul-Token"))
	}
}

func (m *consulMachine) start() {
	client, err := node.StartClient(m.cfg, m.dir)
	if err != nil {
		m.t.Fatal(err)
	}
	m.client = client
}

func (m *consulMachine) stop() {
	if m.client == nil {
		return
	}
	if err := m.client.Shutdown(context.Background()); err != nil {
		m.t.Error(err)
	}
}

// send returns the status and the body of the response to "METHOD PATH", or the error.
func send(at interface{ HTTPAddr() string }, request, body string, edits ...func(*http.Request)) string {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequest(method, "http://"+at.HTTPAddr()+path, strings.NewReader(body))
	if err != nil {
		return err.Error()
	}
	for _, edit := range edits {
		edit(req)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return fmt.Sprintf("%d %s", resp.StatusCode, text)
}

func lacks(got, want string) error {
	if !strings.Contains(got, want) {
		return fmt.Errorf("got %q, want %q", got, want)
	}
	return nil
}

func (m *consulMachine) expect(got, want string) {
	m.t.Helper()
	if err := lacks(got, want); err != nil {
		m.t.Fatal(err)
	}
}

func (m *consulMachine) resolve() string {
	answer, err := dns.Exchange(new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA), m.cfg.DNSAddress)
	return fmt.Sprint(answer, err)
}

func unusedAddress(t *testing.T) string { return fmt.Sprint("127.0.0.1:", freeport.GetOne(t)) }

func TestForwardingNeedsNoServerAndKeepsRestrictions(t *testing.T) {
	m := newConsulMachine(t, unusedAddress(t))
	m.cfg.Restrictions.BlockedPaths = []string{"/v1/acl/"}
	m.cfg.Restrictions.WritesFrom = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	m.start()
	m.expect(send(m.client, "GET /v1/kv/k", ""), `200 consul, with the token ""`)
	m.expect(send(m.client, "GET /_status/ready", ""), "200 ready")
	m.expect(send(m.client, "GET /v1/acl/tokens", ""), "block_endpoints")
	m.expect(send(m.client, "PUT /v1/kv/k", ""), "403 Permission denied: Access is restricted")
	m.expect(send(m.client, "GET /v1/kv/k", "", func(r *http.Request) { r.Host = "other.example" }), "does not accept the host name")
	m.expect(send(m.client, "PUT /v1/kv/k", "", func(r *http.Request) { r.Header.Set("Sec-Fetch-Site", "cross-site") }), "cross-origin")
}

func TestStoppedAgentIsImportedOnce(t *testing.T) {
	m := newConsulMachine(t, unusedAddress(t))
	m.cfg.Restrictions.ACL = node.ACLConfig{}
	m.cfg.OwnerToken = func(secret string) bool { return secret == moveToken }
	m.cfg.Options.ConsulAgent.HTTPAddress = ""
	for _, next := range []string{"192.0.2.2", "192.0.2.3"} {
		m.start()
		m.expect(send(m.client, "GET /v1/agent/services?token="+moveToken, ""), "192.0.2.1")
		m.stop()
		m.register(next)
	}
}

func TestClientNodeFollowsMove(t *testing.T) {
	c := cluster.New(t, cluster.Options{Servers: 1, Configure: func(cfg *node.Config) {
		cfg.Gossip = &node.Gossip{}
		cfg.Restrictions.ACL = node.ACLConfig{Enabled: true, Deny: true, InitialManagementToken: moveToken, DefaultToken: moveToken}
	}})
	server := c.Node(c.Leader("default"))
	m := newConsulMachine(t, c.Config("a").Servers[0].Address)
	await := func(at interface{ HTTPAddr() string }, request, want string) {
		t.Helper()
		cluster.Eventually(t, request, func() error { return lacks(send(at, request, ""), want) })
	}
	call := func(request string, body, into any) {
		t.Helper()
		text, _ := json.Marshal(body)
		got := send(server, request, string(text))
		if err := json.Unmarshal([]byte(strings.TrimPrefix(got, "200 ")), into); err != nil {
			t.Fatalf("%s: %s", request, got)
		}
	}
	var move migrateproto.Move
	step := func(to migrateproto.Phase) {
		t.Helper()
		s := migrateproto.Step{Revision: move.Revision, To: to, Source: "Consul dc1", Hold: migrateproto.MoveWait}
		if to == migrateproto.Switched {
			var state migrateproto.State
			call("GET "+migrateproto.Path, nil, &state)
			s.Complete = &migrateproto.Complete{Run: state.Pending.Run}
		}
		call("PUT "+migrateproto.MovePath, s, &move)
	}
	awaitServedBy := func(by migrateproto.Cluster, instance string) {
		t.Helper()
		await(server, "GET "+migrateproto.TablesPath, fmt.Sprintf(`"healthy":{%q:true},"served_by":%q`, instance, by))
	}
	await(server, "GET /v1/acl/token/self", "200 ")
	call("PUT "+migrateproto.Path, migrateproto.Begin{Source: "Consul dc1"}, new(migrateproto.Pending))
	step(migrateproto.Preparing)
	m.start()
	awaitServedBy(migrateproto.Consul, "192.0.2.1")
	m.expect(send(m.client, "PUT /v1/kv/k", "v"), "200 consul")

	blocked := make(chan string, 1)
	go func() { blocked <- send(m.client, "GET /v1/kv/k?raw&index=1", "") }()
	step(migrateproto.Switching)
	step(migrateproto.Switched)
	await(m.client, "PUT /v1/kv/k", "200 true")
	m.expect(m.resolve(), "192.0.2.1")
	if got := <-blocked; got != "200 " && got != "404 " {
		t.Errorf("the blocked query returned %q", got)
	}
	awaitServedBy(migrateproto.Holdfast, "192.0.2.1")

	step(migrateproto.Returning)
	held := make(chan string, 1)
	go func() { held <- send(m.client, "PUT /v1/kv/k", "v") }()
	step(migrateproto.Preparing)
	m.expect(<-held, "200 consul")
	awaitServedBy(migrateproto.Consul, "192.0.2.1")

	m.register("192.0.2.2")
	awaitServedBy(migrateproto.Consul, "192.0.2.2")
	step(migrateproto.Switching)
	step(migrateproto.Switched)
	await(m.client, "PUT /v1/kv/k", "200 true")
	m.expect(m.resolve(), "192.0.2.2") // the view of the first switch had the other instance

	m.stop()
	m.start()
	m.expect(send(m.client, "PUT /v1/kv/k", "v"), "200 true")
	step(migrateproto.Finalized)
	cluster.Eventually(t, "the report to be removed", func() error {
		if got := send(server, "GET /v1/catalog/node/web-1", ""); !strings.HasPrefix(got, "200 {") || strings.Contains(got, migrateproto.MetaServedBy) {
			return errors.New(got)
		}
		return nil
	})
}
