// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// sender is the address 192.0.2.7 on the network "udp" or "tcp".
type sender string

func (s sender) Network() string { return string(s) }
func (sender) String() string    { return "192.0.2.7:5353" }

// ask returns the response to a query as a client decodes it.
func ask(t testing.TB, s *Server, query *dns.Msg, network string) *dns.Msg {
	t.Helper()
	wire, err := s.respond(t.Context(), query, sender(network)).Pack()
	if err != nil {
		t.Fatalf("%v: %v", query.Question, err)
	}
	if limit := capacity(query, network == "udp"); len(wire) > limit {
		t.Errorf("%v: the response has %d bytes, the client accepts %d", query.Question, len(wire), limit)
	}
	m := new(dns.Msg)
	if err := m.Unpack(wire); err != nil {
		t.Fatal(err)
	}
	return m
}

// describe returns the response code, the sorted answers, and after "+" the sorted additional records.
func describe(m *dns.Msg) string {
	section := func(records []dns.RR) string {
		var all []string
		for _, rr := range records {
			all = append(all, dns.TypeToString[rr.Header().Rrtype]+" "+strings.TrimPrefix(rr.String(), rr.Header().String()))
		}
		slices.Sort(all)
		return strings.Join(all, ", ")
	}
	text := dns.RcodeToString[m.Rcode] + " " + section(m.Answer)
	if len(m.Extra) > 0 {
		text += " + " + section(m.Extra)
	}
	return strings.TrimSpace(strings.TrimPrefix(text, "NOERROR"))
}

func question(text string) *dns.Msg {
	name, qtype, _ := strings.Cut(text, " ")
	return new(dns.Msg).SetQuestion(name, dns.StringToType[qtype])
}

func TestRecords(t *testing.T) {
	const meta = `TXT "plain", TXT "rack=` + "` a``b\\\\` " + `"`
	s := testServer(sample(), Options{AltDomain: "kv.internal"})
	for query, want := range map[string]string{
		"n1.node.consul. A":         "A 10.0.0.1",
		"N1.Node.DC1.Consul. A":     "A 10.0.0.1",
		"n6.node.consul. AAAA":      "AAAA fd00::6",
		"n6.node.consul. A":         "",
		"n9.node.consul. A":         "NXDOMAIN",
		"db.example.node.consul. A": "A 10.0.0.4",
		"dual.node.consul. AAAA":    "AAAA fd00::7 + " + meta,
		"dual.node.consul. TXT":     meta,
		"loop.node.consul. A":       "CNAME loop.node.consul.",

		"web.service.consul. A":           "A 10.0.0.1, A 10.0.2.2",
		"v2.web.service.consul. A":        "A 10.0.2.2",
		"a.b.web.service.consul. A":       "A 10.0.0.1",
		"v3.web.service.consul. A":        "NXDOMAIN",
		"down.service.consul. A":          "NXDOMAIN",
		"dual.service.consul. AAAA":       "AAAA fd00::7",
		"_web._v2.service.consul. SRV":    "SRV 1 3 81 0a000202.addr.dc1.consul. + A 10.0.2.2",
		"_web._tcp.consul. SRV":           "SRV 1 10 80 n1.node.dc1.consul., SRV 1 3 81 0a000202.addr.dc1.consul. + A 10.0.0.1, A 10.0.2.2",
		"v1.web.service.kv.internal. SRV": "SRV 1 10 80 n1.node.dc1.kv.internal. + A 10.0.0.1",
		"odd.service.consul. SRV":         "SRV 1 1 1 0a000005.addr.dc1.consul. + A 10.0.0.5",
		"mail.service.consul. A":          "CNAME mail.example.net.",
		"mixed.service.consul. A":         "A 10.0.0.1",
		"mixed.service.consul. AAAA":      "",
		"mixed.service.consul. SRV":       "SRV 1 1 1 n1.node.dc1.consul., SRV 1 1 2 mail.example.net. + A 10.0.0.1",
		"alias.service.consul. A":         "A 10.0.0.2, CNAME n2.node.consul.",
		"alias.service.consul. SRV":       "SRV 1 1 1 n2.node.consul. + A 10.0.0.2",
		"0a000002.addr.dc1.consul. A":     "A 10.0.0.2",
		"zz.addr.consul. A":               "NXDOMAIN",
		"none.query.consul. A":            "NXDOMAIN",

		"web.service.west.consul. SRV": "SRV 1 1 80 w1.node.west.consul. + A 10.9.0.1",
		"web.service.dark.consul. A":   "SERVFAIL",
		"web.service.none.consul. A":   "NXDOMAIN",

		"web.service.west.dc.consul. SRV": "SRV 1 1 80 w1.node.west.consul. + A 10.9.0.1",
		"n1.node.dc1.dc.consul. A":        "A 10.0.0.1",
		"web.service.none.dc.consul. A":   "NXDOMAIN",
		"web.service.dc.consul. A":        "NXDOMAIN",
		"dc1.dc.consul. A":                "",
		"dc.consul. A":                    "",
		"_web._udp.service.consul. SRV":   "NXDOMAIN",

		// A resolver that uses QNAME minimization queries these intermediate names.
		"consul. A":                "",
		"dc1.consul. A":            "",
		"west.consul. A":           "",
		"none.consul. A":           "NXDOMAIN",
		"service.consul. A":        "",
		"node.west.consul. A":      "",
		"_tcp.consul. A":           "",
		"_tcp.service.consul. A":   "",
		"_tcp.query.consul. A":     "",
		"b.web.service.consul. A":  "",
		"example.node.consul. A":   "",
		"a.b.c.consul. A":          "NXDOMAIN",
		`n1\.node.node.consul. A`:  "NXDOMAIN",
		"consul. NS":               "NS n1.node.dc1.consul. + A 10.0.0.1",
		"consul. AXFR":             "NOTIMP",
		"example.net. A":           "REFUSED",
		"0.0.10.in-addr.arpa. PTR": "REFUSED",

		"1.0.0.10.in-addr.arpa. PTR":                          "PTR n1.node.dc1.consul.",
		"2.2.0.10.in-addr.arpa. PTR":                          "PTR web.service.consul.",
		"9.9.9.10.in-addr.arpa. PTR":                          "REFUSED",
		"6." + strings.Repeat("0.", 29) + "d.f.ip6.arpa. PTR": "PTR n6.node.dc1.consul.",
	} {
		for _, network := range []string{"udp", "tcp"} {
			m := ask(t, s, question(query), network)
			if got := describe(m); got != want {
				t.Errorf("%s over %s:\n got %s\nwant %s", query, network, got, want)
			}
			if negative := want == "" || want == "NXDOMAIN"; negative && (len(m.Ns) != 1 || !m.Authoritative) {
				t.Errorf("%s: a negative response needs authority and the SOA record: %v", query, m)
			}
		}
	}
}

func TestOptions(t *testing.T) {
	ttls := map[string]time.Duration{"*": time.Second, "m*": 2 * time.Second, "mix*": 3 * time.Second, "Web": 4 * time.Second, "web*": time.Hour}
	s := testServer(append(sample(), many(5)...), Options{
		NodeTTL: time.Minute, ServiceTTL: ttls, OnlyPassing: true, ARecordLimit: 4, OmitNodeMeta: true, SOA: SOA{MinTTL: 7 * time.Second},
	})
	for _, tc := range []struct {
		query   string
		answers int
		ttl     uint32
	}{
		{"dual.node.consul. A", 1, 60},
		{"dual.service.consul. A", 1, 1},
		{"many.service.consul. A", 4, 2},
		{"mixed.service.consul. A", 1, 3},
		{"web.service.consul. A", 1, 4},
		{"near.est.query.consul. A", 4, 90},
		{"none.node.consul. A", 0, 7},
	} {
		m := ask(t, s, question(tc.query), "tcp")
		if first := slices.Concat(m.Answer, m.Ns)[0]; len(m.Answer) != tc.answers || first.Header().Ttl != tc.ttl || len(m.Extra) > 0 {
			t.Errorf("want %d answers with TTL %d, got %v", tc.answers, tc.ttl, m)
		}
	}
}

func TestQueryKeepsOrder(t *testing.T) {
	m := ask(t, testServer(many(40), Options{}), question("Near.Est.query.dc1.consul. A"), "tcp")
	for i, rr := range m.Answer {
		if last := rr.(*dns.A).A.To4()[3]; int(last) != i {
			t.Fatalf("answer %d is %v", i, rr)
		}
	}
	if len(m.Answer) != 40 {
		t.Errorf("%d answers", len(m.Answer))
	}
}

func TestLongMetadata(t *testing.T) {
	c := many(1)
	c[0].Node.Meta = map[string]string{"rfc1035-long": strings.Repeat("x", 512)}
	s := testServer(c, Options{})
	if m := ask(t, s, question("m0.node.consul. TXT"), "tcp"); len(m.Answer) != 1 || len(strings.Join(m.Answer[0].(*dns.TXT).Txt, "")) != 512 {
		t.Errorf("over TCP: %v", m)
	}
	if m := ask(t, s, question("m0.node.consul. TXT"), "udp"); !m.Truncated {
		t.Errorf("over UDP: %v", m)
	}
	if m := ask(t, s, question("m0.node.consul. A"), "udp"); m.Truncated || describe(m) != "A 10.1.0.0" {
		t.Errorf("metadata displaced the address: %v", m)
	}
}

// FuzzRespond checks that every query that decodes gets a response that encodes and fits.
func FuzzRespond(f *testing.F) {
	for _, text := range []string{"web.service.consul. SRV", "_a._b.service.dc1.consul. A", "0a000001.addr.consul. A", "a.b.query.consul. ANY", "1.0.0.10.in-addr.arpa. PTR"} {
		wire, err := question(text).SetEdns0(1232, false).Pack()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(wire)
	}
	s := testServer(append(sample(), many(60)...), Options{})
	f.Fuzz(func(t *testing.T, wire []byte) {
		if query := new(dns.Msg); query.Unpack(wire) == nil {
			ask(t, s, query, "udp")
		}
	})
}
