// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"testing"

	"github.com/miekg/dns"
)

func TestSizes(t *testing.T) {
	for name, tc := range map[string]struct {
		instances      int
		qtype, network string
		edns           uint16
		options        Options
		least, most    int
		truncated      bool
	}{
		"without EDNS":        {instances: 8, qtype: "A", network: "udp", least: 3, most: 3},
		"EDNS of 512 bytes":   {instances: 8, qtype: "SRV", network: "udp", edns: 512, least: 3, most: 3},
		"enable_truncate":     {instances: 8, qtype: "A", network: "udp", options: Options{EnableTruncate: true}, least: 3, most: 3, truncated: true},
		"udp_answer_limit":    {instances: 8, qtype: "A", network: "udp", options: Options{UDPAnswerLimit: 5}, least: 5, most: 5},
		"A fits EDNS":         {instances: 8, qtype: "A", network: "udp", edns: 8192, least: 8, most: 8},
		"SRV fits EDNS":       {instances: 8, qtype: "SRV", network: "udp", edns: 8192, least: 8, most: 8},
		"A exceeds EDNS":      {instances: 100, qtype: "A", network: "udp", edns: 1232, least: 74, most: 74, truncated: true},
		"SRV exceeds EDNS":    {instances: 100, qtype: "SRV", network: "udp", edns: 1232, least: 18, most: 24, truncated: true},
		"disable_compression": {instances: 100, qtype: "A", network: "udp", edns: 1232, options: Options{DisableCompression: true}, least: 33, most: 33, truncated: true},
		"SRV fits TCP":        {instances: 700, qtype: "SRV", network: "tcp", least: 700, most: 700},
		"SRV exceeds TCP":     {instances: 5000, qtype: "SRV", network: "tcp", edns: 1232, least: 900, most: 1200},
		"A exceeds TCP":       {instances: 5000, qtype: "A", network: "tcp", least: 4090, most: 4096},
	} {
		t.Run(name, func(t *testing.T) {
			query := question("many.service.consul. " + tc.qtype)
			if tc.edns > 0 {
				query.SetEdns0(tc.edns, false)
			}
			m := ask(t, testServer(many(tc.instances), tc.options), query, tc.network)
			if n := len(m.Answer); n < tc.least || n > tc.most || m.Truncated != tc.truncated {
				t.Errorf("%d answers, truncated %v", n, m.Truncated)
			}
			additional := len(m.Extra)
			if hasOPT := m.IsEdns0() != nil; hasOPT != (tc.edns > 0) {
				t.Errorf("OPT record in the response: %v", hasOPT)
			} else if hasOPT {
				additional--
			}
			if tc.qtype == "SRV" && additional != len(m.Answer) {
				t.Errorf("%d SRV records with %d addresses", len(m.Answer), additional)
			}
		})
	}
}

func TestInvalidEDNS(t *testing.T) {
	s := testServer(sample(), Options{})
	query := question("n1.node.consul. A").SetEdns0(1232, false)
	query.IsEdns0().SetVersion(1)
	if m := ask(t, s, query, "udp"); m.Rcode != dns.RcodeBadVers || len(m.Answer) > 0 {
		t.Errorf("version 1: %v", m)
	}
	if m := ask(t, s, question("n1.node.consul. A").SetEdns0(1232, false).SetEdns0(1232, false), "udp"); m.Rcode != dns.RcodeFormatError {
		t.Errorf("two OPT records: %v", m)
	}
}
