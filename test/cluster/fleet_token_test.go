// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A hostListener gives connections the address 192.0.2.N, where N is their first byte.
type hostListener struct{ net.Listener }

type hostConn struct {
	net.Conn
	host byte
}

// RemoteAddr implements net.Conn.
func (c *hostConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.host), Port: 1}
}

// Accept implements net.Listener.
func (l hostListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	var host [1]byte
	_, _ = conn.Read(host[:]) // the server's first read reports a broken connection
	return &hostConn{conn, host[0]}, nil
}

func withHosts(cfg *node.Config) {
	listen := cfg.ListenHTTP
	cfg.ListenHTTP = func(address string) (net.Listener, error) {
		ln, err := listen(address)
		return hostListener{ln}, err
	}
}

// A fleet sends requests over HTTPS from several hosts.
type fleet struct {
	cluster *Cluster
	tls     *tls.Config
}

type fleetResponse struct {
	status int // 0 without a response
	body   string
}

func (f fleet) send(host byte, address, token, request, body string) fleetResponse {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := f.cluster.dial(ctx, network, address)
		if err == nil {
			_, err = conn.Write([]byte{host})
		}
		return conn, err
	}
	method, path, _ := strings.Cut(request, " ")
	r, _ := http.NewRequestWithContext(f.cluster.tb.Context(), method, "https://"+address+path, strings.NewReader(body))
	r.Header.Set("X-Consul-Token", token)
	resp, err := (&http.Transport{DialContext: dial, TLSClientConfig: f.tls, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return fleetResponse{0, err.Error()}
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body) // a truncated body fails the caller's check
	return fleetResponse{resp.StatusCode, string(text)}
}

func (f fleet) await(host byte, address, token, request, body string) (text string) {
	f.cluster.tb.Helper()
	Eventually(f.cluster.tb, request, func() error {
		r := f.send(host, address, token, request, body)
		text = r.body
		if r.status != http.StatusOK {
			return fmt.Errorf("%+v", r)
		}
		return nil
	})
	return text
}

// The test fails if a client is only its token.
func TestLeakingHostSparesItsFleet(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	const (
		secret, accessor = "7c0e1f52-0000-4000-8000-00000000000b", "a11e1f52-0000-4000-8000-00000000000c"
		leaker, leaked   = 1, 130
		others, each     = 4, 3
	)
	for _, tc := range []struct {
		name    string
		limits  node.Limits
		via     string
		limit   string
		problem string
	}{
		{"memory", node.Limits{Memory: 12 << 20}, "", "limits.memory", "overloaded"},
		{"descriptors", node.Limits{Descriptors: 96}, "", "ulimit -n", "overloaded"},
		{"a cap", node.Limits{MaxConns: 96}, "", "limits.http_max_conns", "limited"},
		{"through a client node", node.Limits{Memory: 12 << 20}, "web", "limits.memory", "overloaded"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				deny := withACLBlock(node.ACLConfig{InitialManagementToken: "root"})
				c, ca, _ := secure(t, Options{Servers: 1}, limitedTo(&tc.limits), deny, withHosts, func(cfg *node.Config) { cfg.Limits.DataQuota = 1 << 20 })
				bundle, err := pki.Load(ca.dir("root").Node(), pki.Identity{}, time.Now())
				ca.fatal(err)
				f := fleet{c, &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: bundle.Pool(), Certificates: []tls.Certificate{bundle.Certificate()}}}
				server := c.Node("a").HTTPSAddr()
				at := server
				if tc.via != "" {
					ca.trust(tc.via, ca.ca.Cert)
					ca.issue(tc.via, pki.Node)
					at = fmt.Sprint("127.0.0.1:", c.net.freePorts(t, 1)[0])
					c.clientOn(c.net.base, tc.via, "a", withHosts, withoutViews, func(cfg *node.Config) {
						cfg.Security, cfg.HTTPSAddress = ca.open(tc.via, pki.Node), at
					})
				}
				f.await(0, at, "root", "PUT /v1/acl/policy", `{"Name": "fleet", "Rules": "key \"k\" { policy = \"write\" }"}`)
				f.await(0, at, "root", "PUT /v1/acl/token", `{"AccessorID": "`+accessor+`", "SecretID": "`+secret+`", "Policies": [{"Name": "fleet"}]}`)
				f.await(0, at, secret, "PUT /v1/kv/k", "old")
				var pairs []struct{ ModifyIndex uint64 }
				ca.fatal(json.Unmarshal([]byte(f.await(0, at, secret, "GET /v1/kv/k", "")), &pairs))

				watch := func(host byte, count int, results chan<- fleetResponse) {
					for range count {
						go func() {
							results <- f.send(host, at, secret, fmt.Sprint("GET /v1/kv/k?raw&index=", pairs[0].ModifyIndex), "")
						}()
						time.Sleep(10 * time.Millisecond) // virtual
					}
				}
				ofLeaker, ofOthers := make(chan fleetResponse, 2*leaked), make(chan fleetResponse, others*each)
				watch(leaker, leaked, ofLeaker)
				if len(ofLeaker) == 0 {
					t.Fatal("the leak has reached no limit")
				}
				for host := range byte(others) {
					watch(leaker+1+host, each, ofOthers)
					watch(leaker, each, ofLeaker)
				}
				time.Sleep(time.Second) // virtual
				name := strings.TrimSuffix("token "+accessor+" at 192.0.2.1 via "+tc.via, " via ")
				for range len(ofLeaker) {
					if r := <-ofLeaker; r.status != http.StatusTooManyRequests || !strings.Contains(r.body, name+")") || !strings.Contains(r.body, tc.limit) {
						t.Fatalf("a watch of the leaking host returned %+v", r)
					}
				}

				var u api.NodeUsage
				ca.fatal(json.Unmarshal([]byte(f.await(0, server, "root", "GET /v1/agent/usage", "")), &u))
				i := slices.IndexFunc(u.Clients, func(c api.ClientUsage) bool { return c.Name == accessor })
				if h := u.Hosts[0]; i < 0 || h.Accessor != accessor || h.Address != "192.0.2.1" || h.Via != tc.via ||
					h.Watches+others*each != u.Clients[i].Watches || h.Refusals == 0 || h.Refusals != u.Clients[i].Refusals {
					t.Errorf("the usage is %+v", u)
				}
				p := problemOf(c.Node("a"), tc.problem)
				if !strings.Contains(p.Next, tc.limit) || p.Failing || strings.Contains(p.String(), accessor) || strings.Contains(p.String(), "192.0.2.") {
					t.Errorf("the status has %+v", c.Node("a").Stores().Problems)
				}

				if r := f.send(leaker+1, at, secret, "PUT /v1/kv/k", "new"); r.status != http.StatusOK {
					t.Fatalf("the write of another host returned %+v", r)
				}
				for range others * each {
					if r := <-ofOthers; r != (fleetResponse{http.StatusOK, "new"}) {
						t.Errorf("a watch of another host returned %+v", r)
					}
				}
			})
		})
	}
}
