// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// securedClient starts a client node with a certificate, and waits until it is registered.
func (e *enrolling) securedClient(network node.Network, name string, certs *pki.Certs) *node.Client {
	e.t.Helper()
	cl := e.clientOn(network, name, "a", func(cfg *node.Config) { cfg.Security, cfg.HTTPSAddress = certs, "127.0.0.1:0" })
	e.expect(name, api.HealthPassing)
	return cl
}

// blindNetwork cannot reach one address while blind is closed.
type blindNetwork struct {
	node.Network
	blind   chan struct{}
	address string
}

// Dial implements node.Network.
func (n *blindNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	select {
	case <-n.blind:
		if address == n.address {
			return nil, errors.New("no route")
		}
	default:
	}
	return n.Network.Dial(ctx, address)
}

// A client node that cannot reach another one prunes it from gossip. The live node keeps its entry and its session, and is failed
// when it really stops. Without gossip.Trust, the session is destroyed.
func TestGossipAloneRemovesNoNode(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		issue := ownCA(t)
		e := &enrolling{Cluster: New(t, Options{Servers: 1, ID: clusterID, Configure: secured(issue)}), t: t}
		web := e.securedClient(&view{net: e.net, node: "web"}, "web", issue(clientNodeRole, "web"))
		network := &blindNetwork{Network: &view{net: e.net, node: "other"}, blind: make(chan struct{}), address: e.Node("a").Gossip().Members()[1].Address}
		other := e.securedClient(network, "other", issue(clientNodeRole, "other"))
		e.awaitResponse(other, "/v1/agent/members", `"web"`)
		e.expectResponse(web, "PUT /v1/session/create", `{"Name": "held"}`, http.StatusOK, "ID")

		close(network.blind)
		e.check(other.Gossip().ForceLeave("web", true))
		time.Sleep(15 * time.Second) // virtual time
		e.awaitMembers("a", "a:alive other:alive web:alive")
		e.expectResponse(web, "GET /v1/session/list", "", http.StatusOK, "held")

		e.stopClient(web)
		Eventually(t, "the session to be destroyed", func() error {
			if _, text := e.request(other, http.MethodGet, "/v1/session/list", ""); text != "[]" {
				return errors.New(text)
			}
			return nil
		})
	})
}

// An event that a client node gossips itself is ignored. One that passes through the servers is delivered.
func TestOnlyServersFireEvents(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		issue := ownCA(t)
		e := &enrolling{Cluster: New(t, Options{Servers: 1, ID: clusterID, Configure: secured(issue)}), t: t}
		web := e.securedClient(&view{net: e.net, node: "web"}, "web", issue(clientNodeRole, "web"))
		other := e.securedClient(&view{net: e.net, node: "other"}, "other", issue(clientNodeRole, "other"))
		time.Sleep(10 * time.Second) // virtual time
		event := zeroEvent(other.Gossip().Fire)
		event.Name = "unsigned"
		_, err := other.Gossip().Fire(event)
		e.check(err)
		Eventually(t, "a relayed event to arrive", func() error { // a broadcast can be lost
			e.expectResponse(other, "PUT /v1/event/fire/deploy", "v2", http.StatusOK, "deploy")
			if _, text := e.request(web, http.MethodGet, "/v1/event/list", ""); !strings.Contains(text, "deploy") {
				return errors.New(text)
			}
			return nil
		})
		time.Sleep(10 * time.Second) // virtual time
		_, onClient := e.request(web, http.MethodGet, "/v1/event/list", "")
		_, onServer := e.request(e.Node("a"), http.MethodGet, "/v1/event/list", "")
		if strings.Contains(onClient+onServer, "unsigned") {
			t.Errorf("an unsigned event was delivered: %s %s", onClient, onServer)
		}
	})
}

// zeroEvent returns a value of the event's type, which is internal to the engine.
func zeroEvent[E any](func(E) (E, error)) (event E) { return event }

// With TLS, probes are datagrams until a certificate is revoked. The server then neither sends any nor confirms any.
func TestDatagramsEndWithRevocation(t *testing.T) {
	withEachCA(t, func(t *testing.T, issue issuer) {
		const probes = 20
		e := &enrolling{Cluster: New(t, Options{Servers: 1, ID: clusterID, Configure: secured(issue)}), t: t}
		e.securedClient(&view{net: e.net, node: "web"}, "web", issue(clientNodeRole, "web"))
		e.net.mu.Lock()
		server := e.net.sockets["a"]
		e.net.mu.Unlock()
		count := func() int64 {
			server.sent.Store(0)
			time.Sleep(probes * e.probe()) // virtual time
			return server.sent.Load()
		}
		count() // the keys are exchanged
		sent := count()
		// A ping, a response, and the receipts for those of the other node. With two members, memberlist skips up to half of its turns.
		if sent < 4*(probes/2-1) {
			t.Errorf("the server sent %d datagrams during %d probes", sent, probes)
		}
		e.check(e.apiClientWithToken("", "a").SetSettings(t.Context(), map[string]*string{settings.RevokedNode + "web": new("true")}))
		sent = count()
		if sent > 0 {
			t.Errorf("the server sent %d datagrams after the revocation", sent)
		}
	})
}

func TestRevocation(t *testing.T) {
	tier.Costly(t)
	withEachCA(t, func(t *testing.T, issue issuer) {
		e := &enrolling{Cluster: New(t, Options{Servers: 1, ID: clusterID, Configure: secured(issue)}), t: t}
		certs := issue(clientNodeRole, "web")
		web := e.securedClient(&view{net: e.net, node: "web"}, "web", certs)
		stays := e.securedClient(&view{net: e.net, node: "stays"}, "stays", issue(clientNodeRole, "stays"))
		operator, held := e.apiClientWithToken("", "a"), credential{c: e.Cluster, name: "web", certs: certs}
		_, snapshot := e.request(e.Node("a"), http.MethodGet, "/v1/snapshot", "")

		relayed, https := held.open(kindAPI, "web"), held.dial(e.Node("a").HTTPSAddr())
		_, err := io.WriteString(https, "GET /v1/status/leader HTTP/1.1\r\nHost: a\r\n\r\n")
		e.check(err)
		_, err = https.Read(make([]byte, 1))
		e.check(err)
		key := settings.RevokedKey + enrollproto.KeyID(certs.Current().Leaf.RawSubjectPublicKeyInfo)
		e.check(operator.SetSettings(t.Context(), map[string]*string{key: new("true"), settings.RevokedNode + "a": new("true")}))
		for name, conn := range map[string]net.Conn{"server port": relayed, "HTTPS": https} {
			e.check(conn.SetReadDeadline(time.Now().Add(time.Second)))
			if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the connection to the %s stays open", name)
			}
			_ = conn.Close()
		}
		expectRefusal := func(when string) {
			t.Helper()
			if held.opens(kindAPI) || held.opens(kindGossip) || held.gets("", "", http.MethodGet, "/v1/status/leader", "") {
				t.Errorf("%s, the certificate is accepted", when)
			}
			e.expect("web", "")
			e.expect("stays", api.HealthPassing)
			e.awaitResponse(stays, "/v1/status/leader", "127.0.0.1")
		}
		expectRefusal("after the revocation")
		reportsKey := func(p api.Problem) bool { return p.Kind == string(health.Revoked) && strings.Contains(p.Why, key) }
		if problems := e.Node("a").Stores().Problems; !slices.ContainsFunc(problems, reportsKey) {
			t.Errorf("the status has %s", problems)
		}
		e.expectResponse(e.Node("a"), "PUT /v1/snapshot", snapshot, http.StatusOK, "")
		expectRefusal("after a restore")
		e.Kill("a")
		e.Start("a")
		expectRefusal("after a restart")

		e.check(e.apiClientWithToken("", "a").SetSettings(t.Context(), map[string]*string{key: nil}))
		e.expect("web", api.HealthPassing)
		e.awaitResponse(web, "/v1/status/leader", "127.0.0.1")
	})
}

func TestRevokedNodeLogsTheCauseOnce(t *testing.T) {
	tier.Costly(t)
	withEachCA(t, func(t *testing.T, issue issuer) {
		e := &enrolling{Cluster: New(t, Options{Servers: 1, ID: clusterID, Configure: secured(issue)}), t: t}
		var out strings.Builder
		log := &testLog{out: &out}
		e.clientOn(&view{net: e.net, node: "web"}, "web", "a", func(cfg *node.Config) {
			cfg.Security, cfg.HTTPSAddress = issue(clientNodeRole, "web"), "127.0.0.1:0"
			cfg.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: log})
		})
		e.expect("web", api.HealthPassing)
		name := settings.RevokedNode + "web"
		e.check(e.apiClientWithToken("", "a").SetSettings(t.Context(), map[string]*string{name: new("true")}))
		time.Sleep(2 * time.Minute) // virtual time

		log.set(io.Discard)
		cause := regexp.MustCompile(`a server refused this node.*revoked by the setting ` + name + `.*tls revoke -undo`)
		if n := len(cause.FindAllString(out.String(), -1)); n != 1 {
			t.Errorf("the cause was logged %d times:\n%s", n, &out)
		}
	})
}

func TestRevokedNodeCannotEnroll(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		e := newEnrolling(t)
		e.enableACLs("deny")
		token := e.token("enroll", `enroll_prefix "web-" { policy = "write" }`).SecretID
		e.start("web-1", token)
		name := settings.RevokedNode + "WEB-1"
		e.check(e.apiClientWithToken(e.root, "a").SetSettings(t.Context(), map[string]*string{name: new("true")}))
		e.expect("web-1", "")
		e.refused("web-1", token, strings.ToLower(name))
	})
}
