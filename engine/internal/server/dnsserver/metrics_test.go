// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// discard is the dns.ResponseWriter of a client on loopback that ignores its responses.
type discard struct{ dns.ResponseWriter }

func (discard) RemoteAddr() net.Addr    { return &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }
func (discard) WriteMsg(*dns.Msg) error { return nil }

func TestQueriesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		metrics := telemetry.New()
		s := newServer(Config{Datacenter: "dc1", Source: sample(), Logger: hclog.NewNullLogger(), Metrics: metrics})
		for _, text := range []string{
			"web.service.consul. A", "n1.node.consul. A", "n6.node.consul. A", "down.service.consul. A", "web.service.dark.consul. A", "example.net. A", "consul. AXFR",
		} {
			s.ServeDNS(discard{}, question(text))
		}
		got := map[string]float64{}
		for _, c := range metrics.Summary(time.Now()).Counters {
			got[c.DisplayLabels["result"]] = c.Sum
		}
		want := map[string]float64{"answered": 2, "empty": 1, "nxdomain": 1, "servfail": 1, "refused": 1, "invalid": 1}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
}
