// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
)

// results is a Source whose prepared queries all return its instances in order. It records the last execution.
type results struct {
	catalog

	narrows bool
	last    Execution
	taken   int
}

func (r *results) Catalog(context.Context, string, Freshness) (Catalog, error) { return r, nil }

func (r *results) Query(_ context.Context, e Execution) (api.QueryResult, bool, error) {
	found := []api.ServiceEntry(r.catalog)
	if r.narrows {
		var all []*api.ServiceEntry
		for i := range found {
			all = append(all, &found[i])
		}
		found = e.Need.Take(dnshost.CensusOf(all), slices.Values(all))
	}
	r.last, r.taken = e, len(found)
	return api.QueryResult{Nodes: found}, true, nil
}

func serverOf(source Source, o Options) *Server {
	return newServer(Config{Options: o, Datacenter: "dc1", Source: source, Logger: hclog.NewNullLogger()})
}

// generatedInstances draws from few addresses, so that instances repeat records, and some kinds are missing.
func generatedInstances(random *rand.Rand) (all catalog) {
	kinds := []string{"10.0.0.%d", "::ffff:10.0.0.%d", "fd00::%d", "h%d.example.net", "h%d.example.net.", "a..%d"}
	random.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	kinds = kinds[:1+random.IntN(3)]
	spread := 1 + random.IntN(40)
	address := func() string { return fmt.Sprintf(kinds[random.IntN(len(kinds))], random.IntN(spread)) }
	for range random.IntN(60) {
		name := fmt.Sprintf([]string{"n%d", "with space %d"}[random.IntN(2)], random.IntN(spread))
		e := entry(name, address(), api.NodeService{Port: random.IntN(2)})
		if random.IntN(2) == 0 {
			e.Service.Address = address()
		}
		if random.IntN(50) == 0 {
			e.Node.TaggedAddresses = map[string]string{"lan_ipv6": "fd00::1"}
		}
		all = append(all, e)
	}
	return all
}

// The test fails if Need.Take counts instances instead of records.
func TestNeededInstancesGiveTheSameResponse(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		instances := generatedInstances(random)
		o := Options{ARecordLimit: random.IntN(6), EnableTruncate: true}
		all, narrowed := &results{catalog: instances}, &results{catalog: instances, narrows: true}
		for _, qtype := range []string{"A", "AAAA", "ANY", "SRV", "TXT"} {
			for _, network := range []string{"udp", "edns", "tcp"} {
				query := question("q.query.consul. " + qtype)
				if network == "edns" {
					network = "udp"
					query.SetEdns0(600, false)
				}
				want, got := ask(t, serverOf(all, o), query, network), ask(t, serverOf(narrowed, o), query, network)
				want.Ns, got.Ns = nil, nil // the serial number is the time
				if diff := cmp.Diff(want.String(), got.String()); diff != "" {
					t.Fatalf("%s over %s, from %+v: %s", qtype, network, instances, diff)
				}
				if narrowed.taken > narrowed.last.Need.Records {
					t.Fatalf("%d instances were taken for %+v", narrowed.taken, narrowed.last.Need)
				}
			}
		}
	}
}

func TestClientOfQuery(t *testing.T) {
	source := &results{catalog: many(2)}
	s := serverOf(source, Options{})
	for _, tc := range []struct {
		name, subnet, client string
		scope                uint8
	}{
		{"q.query.consul.", "", "192.0.2.7", 0},
		{"q.query.consul.", "10.1.2.3", "10.1.2.3", 32},
		{"q.query.consul.", "fd00::3", "fd00::3", 128},
		{"q.query.west.consul.", "127.0.0.1", "invalid IP", 32},
		{"many.service.consul.", "10.1.2.3", "invalid IP", 0},
	} {
		source.last = Execution{}
		query := question(tc.name + " A")
		if tc.subnet != "" {
			query = withSubnet(query, netip.MustParseAddr(tc.subnet))
		}
		echo := subnetOf(ask(t, s, query, "udp"))
		if got := source.last.Client.String(); got != tc.client {
			t.Errorf("%+v: the client is %s", tc, got)
		}
		if (echo == nil) != (tc.subnet == "") || echo != nil && (echo.SourceScope != tc.scope || echo.Address.String() != tc.subnet) {
			t.Errorf("%+v: the response has the subnet %v", tc, echo)
		}
	}
}

// During a migration, the Front forwards a query to Consul, which learns the client only from the subnet.
func TestFrontLearnsTheClientOfQuery(t *testing.T) {
	behind := &results{catalog: many(9)}
	s := testServer(nil, Options{})
	var forwarded *dns.Msg
	s.cfg.Front = func(ctx context.Context, query *dns.Msg, _ net.Addr, _ func() *dns.Msg) *dns.Msg {
		forwarded = query
		return serverOf(behind, Options{}).respond(ctx, query, &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	}
	for answers, query := range map[int]*dns.Msg{3: question("q.query.consul. A"), 9: question("q.query.consul. A").SetEdns0(1232, false)} {
		m := s.respondTo(t.Context(), query, sender("udp"))
		if behind.last.Client.String() != "192.0.2.7" || len(m.Answer) != answers || len(m.Extra) != len(query.Extra) || subnetOf(m) != nil {
			t.Errorf("the client is %s, and the response %v", behind.last.Client, m)
		}
	}
	s.respondTo(t.Context(), question("q.query.example.net. A"), sender("udp"))
	if subnetOf(forwarded) != nil {
		t.Error("a query for the recursors reveals its client")
	}
}

// emptyServer is the HTTP API of an empty catalog. It records the requests.
type emptyServer struct {
	header   http.Header
	requests []string
}

func (s *emptyServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.requests = append(s.requests, strings.TrimSpace(r.URL.RequestURI()+" "+r.Header.Get("X-Forwarded-For")))
	return &http.Response{StatusCode: http.StatusOK, Header: s.header, Body: io.NopCloser(strings.NewReader("null"))}, nil
}

func TestRequestsToServers(t *testing.T) {
	const nodes, services = "/v1/catalog/nodes?dns-address=10.0.0.9&stale=", "/v1/catalog/services?dns-address=10.0.0.9&stale="
	for _, tc := range []struct {
		question string
		header   http.Header
		want     []string
	}{
		{"q.query.consul. A", nil, []string{"/v1/query/q/execute?dns-records=4&dns-type=A&stale= 192.0.2.7"}},
		{"9.0.0.10.in-addr.arpa. PTR", http.Header{dnshost.NoServicesHeader: {"true"}}, []string{nodes}},
		{"9.0.0.10.in-addr.arpa. PTR", nil, []string{nodes, services}},
	} {
		server := &emptyServer{header: tc.header}
		ask(t, serverOf(Remote{Transport: server}, Options{}), question(tc.question), "udp")
		if diff := cmp.Diff(tc.want, server.requests); diff != "" {
			t.Errorf("%s: %s", tc.question, diff)
		}
	}
}
