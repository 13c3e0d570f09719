// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package startup

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"
)

// server returns a machine for a server with a configured name.
func (s *site) server(n, expect int) *machine {
	return s.machine(n, map[string]any{"server": true, "node_name": fmt.Sprint("s", n), "bootstrap_expect": expect})
}

func (m *machine) health() (int, error) {
	resp, err := m.client.Get("http://" + m.address + ":" + healthPort + "/_status/ready")
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

func (m *machine) resolves(name string, rcode int) func() error {
	return func() error {
		response, err := dns.Exchange(new(dns.Msg).SetQuestion(name, dns.TypeA), m.address+":"+dnsPort)
		if err == nil && response.Rcode != rcode {
			err = fmt.Errorf("%s has the response code %d, want %d", name, response.Rcode, rcode)
		}
		return err
	}
}

// A server without a cluster serves what needs no leader, and keeps it when it has found one.
func TestPendingServer(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	a, b, c := s.server(1, 3), s.server(2, 3), s.server(3, 3)
	a.config["load_balancer"] = map[string]any{"health_port": json.Number(healthPort)}
	a.config["performance"] = map[string]any{"rpc_hold_timeout": "1s"}
	a.config["pid_file"] = a.dir + ".pid"
	a.start()
	a.expect("GET /v1/status/leader", "", http.StatusOK, `""`)
	a.expect("GET /v1/status/peers", "", http.StatusOK, "[]")
	a.expect("GET /v1/agent/self", "", http.StatusOK, `"Server":true`)
	a.expect("GET /v1/agent/metrics", "", http.StatusOK, "Gauges")
	a.expect("GET /_status/ready", "", http.StatusServiceUnavailable, "has not joined a cluster yet")
	a.expect("GET /_status/stores", "", http.StatusOK, `"joining"`)
	a.expect("PUT /v1/kv/k v", "", http.StatusInternalServerError, "No cluster leader")
	a.expect("GET /v1/catalog/services", "", http.StatusInternalServerError, "No cluster leader")
	a.expect("PUT /v1/agent/join/"+b.serverAddress(), "", http.StatusInternalServerError, "no cluster member responds")
	a.expect(`PUT /v1/agent/service/register {"Name": "early"}`, "", http.StatusOK, "")
	a.await("DNS", a.resolves("early.service.consul.", dns.RcodeServerFailure))
	if status, err := a.health(); status != http.StatusServiceUnavailable {
		t.Errorf("the health port responds with %d: %v", status, err)
	}
	a.await("the PID file", func() error {
		_, err := os.Stat(a.dir + ".pid")
		return err
	})

	a.expect("PUT /v1/agent/leave", "", http.StatusOK, "")
	if err := a.process.Wait(); err != nil {
		t.Fatal(err)
	}
	a.config["performance"] = map[string]any{"rpc_hold_timeout": "50s"}
	a.start()
	a.config["service"] = map[string]any{"name": "reloaded"}
	a.configure()
	a.process.Signal(syscall.SIGHUP)
	a.eventually("GET /v1/agent/services", "reloaded")

	b.start()
	a.join(b)
	b.await("holdfast members", func() error {
		out, err := program("holdfast", "", "members", "-http-addr", b.address+":"+httpPort).CombinedOutput()
		if err != nil || !strings.Contains(string(out), "s1") {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})
	for _, stat := range []string{`"num_peers":"0"`, `"state":"Follower"`, `"leader":"false"`, `"members":"2"`} { // scripts join until there are peers
		b.expect("GET /v1/agent/self", "", http.StatusOK, stat)
	}
	held := make(chan error, 1)
	go func() { held <- a.responds("PUT /v1/kv/k v", "", http.StatusOK, "true") }()
	c.start()
	c.await("holdfast join", func() error { // a handshake may time out on a loaded machine
		out, err := program("holdfast", "", "join", "-http-addr", c.address+":"+httpPort, b.serverAddress()).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s: %w", out, err)
		}
		return nil
	})
	if err := <-held; err != nil {
		t.Errorf("a write from before the bootstrap: %v", err)
	}
	c.eventually("GET /v1/catalog/services", `"early":[],"reloaded":[]`)
	a.eventually("GET /v1/agent/self", `"num_peers":"2"`)
	a.await("DNS", a.resolves("early.service.consul.", dns.RcodeSuccess))
	a.await("the health port", func() error {
		if status, err := a.health(); status != http.StatusOK {
			return fmt.Errorf("status %d: %w", status, err)
		}
		return nil
	})
}

func TestPendingServerWithACLs(t *testing.T) {
	t.Parallel()
	m := newSite(t).server(1, 3)
	m.config["acl"] = denyByDefault()
	m.config["performance"] = map[string]any{"rpc_hold_timeout": "100ms"}
	m.start()
	for _, request := range []string{
		"GET /v1/agent/self", "GET /v1/agent/members", "GET /v1/agent/metrics", "GET /v1/agent/services", "PUT /v1/agent/reload",
		"PUT /v1/agent/leave", "PUT /v1/agent/join/" + m.serverAddress(), `PUT /v1/agent/service/register {"Name": "web"}`,
		`PUT /v1/agent/check/register {"Name": "c", "TTL": "1m"}`, "PUT /v1/agent/maintenance?enable=true",
		`PUT /v1/agent/token/default {"Token": "t"}`,
	} {
		method, rest, _ := strings.Cut(request, " ")
		path, body, _ := strings.Cut(rest, " ")
		for _, token := range []string{"", "unknown", managementToken} {
			status, text, err := m.send(method, path, token, body)
			refused := status == http.StatusForbidden || status == http.StatusServiceUnavailable
			if err != nil || !refused || !strings.Contains(text, "agent_recovery") {
				t.Errorf("%s with the token %q: %d %s, %v", request, token, status, text, err)
			}
		}
	}
	m.expect("GET /v1/agent/self", recoveryToken, http.StatusOK, `"s1"`)
	m.expect("GET /v1/agent/members", recoveryToken, http.StatusOK, `"s1"`)
	m.expect(`PUT /v1/agent/service/register {"Name": "web"}`, recoveryToken, http.StatusForbidden, "")
	m.stop()
}

// Certificates are a sign of ACLs, unless the configuration states that there are none.
func TestPendingServerWithCertificates(t *testing.T) {
	t.Parallel()
	needHostNames(t)
	m := newSite(t).machine(1, map[string]any{"server": true, "bootstrap_expect": 3})
	m.host = hostName(0)
	m.config["certs_dir"] = filepath.Join(issueCertificates(t), m.host)
	m.start()
	m.expect("GET /v1/agent/self", "", http.StatusForbidden, "acl { enabled = false }")
	m.stop()
	m.config["acl"] = map[string]any{"enabled": false}
	m.start()
	m.expect("GET /v1/agent/self", "", http.StatusOK, "")
	m.stop()
}

// A server without an acl block cannot know that it will join a cluster with ACLs. What it has allowed until then must end.
func TestPendingServerJoinsExistingCluster(t *testing.T) {
	t.Parallel()
	for _, deny := range []bool{false, true} {
		t.Run(fmt.Sprint("deny=", deny), func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			member, late := s.server(1, 1), s.server(2, 3)
			if deny {
				member.config["acl"] = denyByDefault()
			}
			member.start()
			member.eventually("PUT /v1/kv/k v", "true")
			late.start()
			late.expect(`PUT /v1/agent/service/register {"Name": "early"}`, "", http.StatusOK, "")
			late.expect(`PUT /v1/agent/check/register {"Name": "anonymous", "TTL": "1h"}`, "", http.StatusOK, "")
			logs, err := late.client.Get("http://" + late.address + ":" + httpPort + "/v1/agent/monitor")
			if err != nil {
				t.Fatal(err)
			}
			defer logs.Body.Close()

			member.join(late)
			if _, err := io.Copy(io.Discard, logs.Body); os.IsTimeout(err) {
				t.Error("the stream of logs outlasts the join")
			}
			late.eventually("GET /v1/kv/k?raw", "v")
			if deny {
				late.awaitNone("/v1/agent/services")
				late.awaitNone("/v1/agent/checks")
				member.eventually("GET /v1/health/node/s2", "serfHealth")
				for _, path := range []string{"/v1/catalog/services", "/v1/health/node/s2"} {
					var entries json.RawMessage
					err := member.read(path, &entries)
					if text := string(entries); err != nil || strings.Contains(text, "early") || strings.Contains(text, "anonymous") {
						t.Errorf("%s: %s, %v", path, text, err)
					}
				}
			} else {
				member.eventually("GET /v1/catalog/services", "early")
				member.eventually("GET /v1/health/node/s2", "anonymous")
			}
		})
	}
}

// awaitNone waits until the response to a request is an empty object.
func (m *machine) awaitNone(path string) {
	m.t.Helper()
	m.await("the removal", func() error {
		var entries map[string]json.RawMessage
		err := m.read(path, &entries)
		if err == nil && len(entries) > 0 {
			err = fmt.Errorf("%s has %s", path, entries)
		}
		return err
	})
}

// awaitNotReady waits until the server gives a reason why it is not ready.
func (m *machine) awaitNotReady(why string) {
	m.t.Helper()
	m.await("the reason", func() error { return m.responds("GET /_status/ready", "", http.StatusServiceUnavailable, why) })
}

func TestPendingServerAwaitsItsName(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	member, namesake := s.server(1, 1), s.server(2, 3)
	namesake.config["node_name"], namesake.config["retry_join"] = "s1", addressesOf(member)
	member.start()
	member.eventually("PUT /v1/kv/k v", "true")
	namesake.start()
	namesake.awaitNotReady("a server named s1 is already running at " + member.serverAddress())

	namesake.stop()
	namesake.config["node_name"] = "s2"
	namesake.start()
	namesake.eventually("GET /v1/kv/k?raw", "v")
}

// The search of a listed server keeps its list, so a reload must not report another one.
func TestPendingServerRefusesNewList(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	member, late := s.machine(1, map[string]any{}), s.machine(2, map[string]any{})
	member.engine, late.engine = true, true
	list := []string{"a=" + member.serverAddress(), "b=" + late.serverAddress(), "c=" + s.ip(3) + ":" + serverPort}
	member.config["node_name"], member.config["retry_join"] = "a", list[:1]
	late.config["node_name"], late.config["retry_join"] = "b", list[:2]
	member.start()
	member.eventually("PUT /v1/kv/k v", "true")
	late.start()
	late.awaitNotReady("give its servers the same list")
	late.expect("PUT /v1/agent/reload", "", http.StatusOK, "")
	late.config["retry_join"] = list
	late.configure()
	late.expect("PUT /v1/agent/reload", "", http.StatusInternalServerError, "restart it instead")
}
