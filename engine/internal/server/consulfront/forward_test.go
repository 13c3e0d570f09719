// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

func TestForwardedRequest(t *testing.T) {
	seen := make(chan *http.Request, 1)
	consul := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen <- r
		w.Header().Set("X-Consul-Index", "7")
	}))
	defer consul.Close()
	address := consul.Listener.Addr().String()
	agent, err := NewAgent(options.ConsulAgent{HTTPAddress: address}, func() string { return "the node's" }, nil)
	if err != nil {
		t.Fatal(err)
	}
	const target = "/v1/kv/a//b%2Fc/../d?filter=a;b"
	r := httptest.NewRequest("GET", target, nil)
	r.Header = http.Header{
		"Authorization": {"Bearer secret"}, "X-Forwarded-Proto": {"https"}, "User-Agent": {"app"},
		"Connection": {"Upgrade, X-Hop"}, "Upgrade": {"h2c"}, "X-Hop": {"1"}, "Idempotency-Key": {"1"},
	}
	w := httptest.NewRecorder()
	newForwarder(agent, hclog.NewNullLogger()).ServeHTTP(w, r)
	if w.Header().Get("X-Consul-Index") != "7" {
		t.Fatalf("response: %d %v %s", w.Code, w.Header(), w.Body)
	}
	got := <-seen
	want := http.Header{
		"Authorization": {"Bearer secret"}, "X-Forwarded-Proto": {"https"}, "User-Agent": {"app"}, "X-Forwarded-For": {"192.0.2.1"}, loopHeader: {"1"},
	}
	if d := cmp.Diff(want, got.Header); d != "" || got.RequestURI != target {
		t.Errorf("the agent received %s with the headers (-want +got):\n%s", got.RequestURI, d)
	}
}

func TestConnectionsAreSpreadOverTheSources(t *testing.T) {
	const address, connections, agentLimit = "127.0.0.1:1", 1000, 200
	sources := redirect.Sources(ipOf(address))
	if !sources.IsValid() {
		t.Skip("this system has no redirect")
	}
	from := map[netip.Addr]int{}
	for range connections {
		from[ipOf(dialer("tcp", address).LocalAddr.String())]++
	}
	for ip, n := range from {
		if !sources.Contains(ip) || n > agentLimit {
			t.Errorf("%d connections come from %s", n, ip)
		}
	}
}

func TestCertificateIsNotLent(t *testing.T) {
	consul := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	consul.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	consul.StartTLS()
	defer consul.Close()
	private, err := x509.MarshalPKCS8PrivateKey(consul.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "all.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: consul.Certificate().Raw})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	agent, err := NewAgent(options.ConsulAgent{HTTPSAddress: consul.Listener.Addr().String(), CAFile: file, CertFile: file, KeyFile: file}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for state, want := range map[*tls.ConnectionState]int{
		nil: http.StatusForbidden,
		{}:  http.StatusForbidden,
		{VerifiedChains: [][]*x509.Certificate{{consul.Certificate()}}}: http.StatusOK,
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", key, nil)
		r.TLS = state
		newForwarder(agent, hclog.NewNullLogger()).ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("got %d %s, want %d", w.Code, w.Body, want)
		}
	}
}

func TestAgentMustAllowWritesFromNode(t *testing.T) {
	o := options.ConsulAgent{HTTPAddress: "127.0.0.1:1"}
	redirects := redirect.Sources(ipOf(o.HTTPAddress)).IsValid()
	for network, blocks := range map[string]bool{"127.0.0.0/8": false, "127.0.0.1/32": redirects, "127.0.0.80/32": redirects} {
		agent, err := NewAgent(o, nil, []netip.Prefix{netip.MustParsePrefix(network)})
		if err != nil {
			t.Fatal(err)
		}
		if (agent.obstacle != "") != blocks {
			t.Errorf("%s: the obstacle is %q", network, agent.obstacle)
		}
	}
}

func TestStreamIsPassedOnAsItArrives(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.set(func(w *world) {
			w.onAgent = func(w http.ResponseWriter, _ *http.Request) {
				for range 2 {
					_, _ = io.WriteString(w, time.Now().Format(time.TimeOnly)+"\n")
					_ = http.NewResponseController(w).Flush()
					time.Sleep(time.Hour)
				}
			}
		})
		resp, err := m.api.Get("http://127.0.0.1/v1/agent/monitor")
		if err != nil {
			m.t.Fatal(err)
		}
		defer resp.Body.Close()
		n := 0
		for lines := bufio.NewScanner(resp.Body); lines.Scan(); n++ {
			if now := time.Now().Format(time.TimeOnly); lines.Text() != now {
				m.t.Errorf("the line of %s arrived at %s", lines.Text(), now)
			}
		}
		if n != 2 {
			m.t.Errorf("got %d lines, want 2", n)
		}
	})
}

func TestLargeBodyIsForwardedWhole(t *testing.T) {
	onMachine(t, func(m *machine) {
		body := strings.Repeat("x", 2*maxKeptBytes) + "end"
		m.set(func(w *world) {
			w.onAgent = func(w http.ResponseWriter, r *http.Request) {
				if got, _ := io.ReadAll(r.Body); string(got) == body {
					_, _ = io.WriteString(w, "whole")
				}
			}
		})
		m.is(m.call("PUT", "/v1/snapshot", body), "200 whole")
	})
}

func TestScreenedRequestIsNotForwarded(t *testing.T) {
	onMachine(t, func(m *machine) {
		m.is(m.call("PUT", "/blocked", "1"), "403")
		m.expect()
	})
}

func TestUnusableAgent(t *testing.T) {
	for want, spoil := range map[string]func(*machine){
		"connection refused": func(m *machine) { _ = m.agent.Close() },
		errLoop.Error(): func(m *machine) {
			front := m.front.Handler(nil, func(http.ResponseWriter, *http.Request) bool { return true })
			m.set(func(w *world) { w.onAgent = front.ServeHTTP })
		},
	} {
		onMachine(t, func(m *machine) {
			spoil(m)
			m.is(m.call("GET", key, ""), "502 this node did not get a response from the Consul agent: "+want)
			if p := m.front.Problems(); len(p) != 1 || !p[0].Failing || !strings.Contains(p[0].Why, want) {
				m.t.Errorf("problems: %v", p)
			}
		})
	}
}

func TestAcceptedTokenIsCopied(t *testing.T) {
	onMachine(t, func(m *machine) {
		for _, status := range []int{http.StatusForbidden, http.StatusOK} {
			m.set(func(w *world) {
				w.onAgent = func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					w.WriteHeader(status)
				}
			})
			m.call("PUT", tokenPath+"acl_agent_token", `{"Token": "secret"}`)
			m.call("PUT", tokenPath+"default", `{"Token": "two\nlines"}`)
			m.call("PUT", register, `{"Token": "other"}`)
		}
		m.expect("token agent secret")
	})
}
