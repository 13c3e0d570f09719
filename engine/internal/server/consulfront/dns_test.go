// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"net"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// serveDNS serves one network on loopback, and returns the address.
func serveDNS(t *testing.T, network string, handler dns.HandlerFunc) (address string) {
	t.Helper()
	started := make(chan struct{})
	s := &dns.Server{Addr: "127.0.0.1:0", Net: network, Handler: handler, NotifyStartedFunc: func() { close(started) }}
	failed := make(chan error, 1)
	go func() { failed <- s.ListenAndServe() }()
	select {
	case <-started:
	case err := <-failed:
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Shutdown() })
	if network == "udp" {
		return s.PacketConn.LocalAddr().String()
	}
	return s.Listener.Addr().String()
}

func dnsFront(t *testing.T, address string, phase migrateproto.Phase) *Front {
	t.Helper()
	agent, err := NewAgent(options.ConsulAgent{HTTPAddress: "127.0.0.1:1", DNSAddress: address}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	f, err := New(Config{Agent: agent, Opened: func() {}, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	f.learn(migrateproto.Move{Phase: phase, Revision: 1})
	return f
}

func question() *dns.Msg { return new(dns.Msg).SetQuestion("web.service.consul.", dns.TypeA) }

func TestDNS(t *testing.T) {
	const answers = 25 // they fit 512 bytes only with compression
	consul := func(w dns.ResponseWriter, query *dns.Msg) {
		m := new(dns.Msg).SetReply(query)
		m.Compress, m.Truncated = true, w.RemoteAddr().Network() == "udp"
		for i := range byte(answers) {
			m.Answer = append(m.Answer, &dns.A{Hdr: dns.RR_Header{Name: query.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IP{192, 0, 2, i}})
		}
		_ = w.WriteMsg(m)
	}
	for network, client := range map[string]net.Addr{"udp": &net.UDPAddr{}, "tcp": &net.TCPAddr{}} {
		address := serveDNS(t, network, consul)
		for _, c := range []struct {
			address   string
			phase     migrateproto.Phase
			own       int
			forwarded bool
		}{
			{address, preparing, dns.RcodeSuccess, true},
			{address, switching, dns.RcodeSuccess, false},
			{address, switching, dns.RcodeServerFailure, true},
			{"", preparing, dns.RcodeSuccess, false},
			{address, switched, dns.RcodeServerFailure, false},
			{address, returning, dns.RcodeNameError, false},
			{address, returning, dns.RcodeServerFailure, true},
		} {
			query := question()
			own := new(dns.Msg).SetRcode(query, c.own)
			m := dnsFront(t, c.address, c.phase).ServeDNS(t.Context(), query, client, func() *dns.Msg { return own })
			if (m != own) != c.forwarded {
				t.Errorf("%s, %+v: got %v", network, c, m)
			}
			if c.forwarded && (m.Id != query.Id || len(m.Answer) != answers || m.Truncated != (network == "udp") || m.Len() > dns.MinMsgSize) {
				t.Errorf("%s, %+v: the response has changed, and has %d bytes: %v", network, c, m.Len(), m)
			}
		}
	}
}

func TestDNSLoop(t *testing.T) {
	var front atomic.Pointer[Front]
	var queries atomic.Int32
	address := serveDNS(t, "udp", func(w dns.ResponseWriter, query *dns.Msg) {
		if queries.Add(1) < 10 {
			_ = w.WriteMsg(front.Load().ServeDNS(t.Context(), query, w.RemoteAddr(), nil))
		}
	})
	front.Store(dnsFront(t, address, preparing))
	m := front.Load().ServeDNS(t.Context(), question(), &net.UDPAddr{}, nil)
	if m.Rcode != dns.RcodeServerFailure || queries.Load() != 1 {
		t.Errorf("got %s after %d queries", dns.RcodeToString[m.Rcode], queries.Load())
	}
}
