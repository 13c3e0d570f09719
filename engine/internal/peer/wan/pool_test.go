// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package wan

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

type testServer struct {
	*Pool
	t    *testing.T
	stop func()
}

// start serves a WAN port whose API responds with the name of the datacenter. The server is one of its own seeds.
func start(t *testing.T, datacenter string, cfg Config, seeds ...string) *testServer {
	web := httptest.NewUnstartedServer(nil)
	cfg.Address = web.Listener.Addr().String()
	cfg.Advertise = cfg.Address
	cfg.Lookup = func(context.Context) ([]string, error) { return append(seeds, cfg.Address), nil }
	log := hclog.NewNullLogger()
	p := New(cfg, Node{
		Datacenter: datacenter, Dial: peernet.TCP{}.Dial, Logger: log,
		NewRelay: func(_ string, servers func() []string, transport http.RoundTripper) *relay.Relay {
			return &relay.Relay{Context: t.Context(), Servers: servers, Transport: transport, Window: time.Minute, Logger: log}
		},
	})
	web.Config.ErrorLog = log.StandardLogger(nil)
	web.Config.Handler = p.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, "%q", datacenter) }))
	if cfg.Security != nil {
		web.Listener = tls.NewListener(web.Listener, cfg.Security.WANServer())
	}
	web.Start()
	t.Cleanup(web.Close)
	return &testServer{p, t, web.Close}
}

// expect runs a round at a later time, and checks the known datacenters and the only problem.
func (s *testServer) expect(later time.Duration, datacenters, problem string) {
	s.t.Helper()
	s.round(s.t.Context(), time.Now().Add(later))
	if got := strings.Join(slices.Sorted(maps.Keys(s.Relays())), " "); got != datacenters {
		s.t.Errorf("%s knows %q, want %q", s.node.Datacenter, got, datacenters)
	}
	if got := s.Problems(); len(got) != min(len(problem), 1) || !strings.Contains(fmt.Sprint(got), problem) {
		s.t.Errorf("%s has the problems %v, want %q", s.node.Datacenter, got, problem)
	}
}

func read(t *testing.T, via http.RoundTripper, address string) (datacenter string, err error) {
	err = jsonclient.Client{Transport: via, MaxBytes: 1 << 10}.Read(t.Context(), "http://"+address+"/v1/kv/k", &datacenter)
	return datacenter, err
}

func TestServersAreFoundAndForgotten(t *testing.T) {
	hub := start(t, "hub", Config{})
	east := start(t, "east", Config{}, hub.cfg.Address)
	west1 := start(t, "west", Config{}, hub.cfg.Address)
	west2 := start(t, "west", Config{}, hub.cfg.Address)
	for _, s := range []*testServer{east, west1, west2} {
		s.expect(0, "hub", "")
	}
	hub.expect(0, "east west", "")
	east.expect(0, "hub", "") // a hint is not yet a datacenter
	east.expect(0, "hub west", "")

	west1.stop()
	hub.expect(0, "east west", "")
	east.expect(0, "hub west", "")
	if got, err := read(t, east.Relays()["west"], "cluster"); got != "west" {
		t.Errorf("the response is %q, %v", got, err)
	}
	if got, err := read(t, east.newTransport("west"), hub.cfg.Address); err == nil {
		t.Errorf("%s has served a request for west", got)
	}

	west2.stop()
	hub.expect(0, "east west", "the datacenter west cannot be reached")
	east.expect(0, "hub west", "the datacenter west cannot be reached")
	east.expect(time.Hour, "hub west", "the datacenter west cannot be reached")
	east.expect(serverLifetime, "hub", "")
}

func TestOnlyServersWithTheSameCredentialsJoin(t *testing.T) {
	ca := testca.New(t, "ca")
	with := func(c *testca.Cert) Config {
		dir := filepath.Join(t.TempDir(), "certs")
		c.Write(dir)
		certs, err := pki.Open(pki.Paths{CA: dir + "/ca.crt", Cert: dir + "/node.crt", Key: dir + "/node.key"}, pki.Identity{}, pki.Options{})
		if err != nil {
			t.Fatal(err)
		}
		return Config{Security: certs}
	}
	secured := with(ca.Issue("server.east.consul"))
	keyed := Config{Key: []byte("one")}
	foreign := testca.New(t, "other").Issue("server.west.consul")
	foreign.Root = append(foreign.Root, ca.Root...)
	for name, tc := range map[string]struct {
		east, west Config
		problem    string // of east; empty if it accepts west
		served     bool   // west may send requests to east
	}{
		"same CA":          {secured, with(ca.Issue("server.west.consul")), "", true},
		"same key":         {keyed, keyed, "", true},
		"other datacenter": {secured, with(ca.Issue("server.north.consul")), "server.west.consul", true},
		"client node":      {secured, with(ca.Issue("client.west.consul", "server.client.west.consul")), "lacks the name", false},
		"wildcard":         {secured, with(ca.Issue("*.west.consul")), "lacks the name", false},
		"other domain":     {secured, with(ca.Issue("server.west.example")), "lacks the name", false},
		"other CA":         {secured, with(foreign), "unknown authority", false},
		"no TLS":           {secured, Config{}, "TLS handshake", false},
		"other key":        {keyed, Config{Key: []byte("two")}, "another gossip key", false},
		"no key":           {keyed, Config{}, "another gossip key", false},
	} {
		t.Run(name, func(t *testing.T) {
			west := start(t, "west", tc.west)
			east := start(t, "east", tc.east, west.cfg.Address)
			known := ""
			if tc.problem == "" {
				known = "west"
			}
			east.expect(0, known, tc.problem)
			if _, err := read(t, east.newTransport("west"), west.cfg.Address); (err == nil) != (tc.problem == "") {
				t.Errorf("a request of east has the error %v", err)
			}
			if _, err := read(t, west.newTransport("east"), east.cfg.Address); (err == nil) != tc.served {
				t.Errorf("a request of west has the error %v", err)
			}
		})
	}
}

func TestFormerAddressGetsNoRequests(t *testing.T) {
	stranger := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer stranger.Close()
	for _, address := range []string{stranger.Listener.Addr().String(), start(t, "north", Config{}).cfg.Address} {
		east := start(t, "east", Config{})
		west := server{"west", address}
		east.hint(time.Now(), west)
		east.record(address, greeting{Self: west}, nil, time.Now())
		if chosen, _ := east.Relays()["west"].Current(t.Context()); chosen != "" {
			t.Errorf("requests for west would be sent to %s", chosen)
		}
	}
}

func TestPlainTextStaysOnLoopback(t *testing.T) {
	s := start(t, "east", Config{}, "192.0.2.1:8302")
	s.node.Dial = func(context.Context, string) (net.Conn, error) { return nil, errors.New("it was dialed") }
	s.expect(0, "", "set bind_addr")
}

func TestUnresolvedSeedsAreReported(t *testing.T) {
	s := start(t, "east", Config{})
	s.cfg.Lookup = func(context.Context) ([]string, error) { return nil, nil }
	s.expect(0, "", "cannot be resolved")
}
