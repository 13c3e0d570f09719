// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"context"
	"net"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// dnsTimeout limits a query to the agent. Resolvers wait for 5 s.
const dnsTimeout = 4 * time.Second

// A socket is the node's end of a query to the agent.
type socket struct{ network, address string }

func socketAt(a net.Addr) socket { return socket{a.Network(), a.String()} }

// ServeDNS implements dnsserver.Config.Front.
func (f *Front) ServeDNS(ctx context.Context, query *dns.Msg, from net.Addr, own func() *dns.Msg) *dns.Msg {
	agent := f.cfg.Agent
	if agent.dnsAddress == "" {
		return own()
	}
	// The node also answers during the switch, because the fence refuses reads, and a resolver would not wait for the copy.
	if phase := f.situation().phase; !phase.ServedByConsul() || phase == migrateproto.Switching {
		m := own()
		// Holdfast closes a moment before the node learns that Consul serves again.
		mayBeClosed := phase == migrateproto.Switching || phase == migrateproto.Returning
		if m.Rcode != dns.RcodeServerFailure || !mayBeClosed {
			return m
		}
	}
	m, err := agent.resolve(ctx, query, from)
	if err != nil {
		f.log.Debug("the Consul agent did not answer a DNS query", "error", err)
		return new(dns.Msg).SetRcode(query, dns.RcodeServerFailure)
	}
	return m
}

// resolve returns the agent's response to a query, over the network on which that arrived. The agent therefore truncates it as
// it would for the client.
func (a *Agent) resolve(ctx context.Context, query *dns.Msg, from net.Addr) (*dns.Msg, error) {
	if _, own := a.queries.Load(socketAt(from)); own {
		return nil, errLoop
	}
	ctx, cancel := context.WithTimeout(ctx, dnsTimeout)
	defer cancel()
	client := dns.Client{Net: from.Network(), Dialer: dialer(from.Network(), a.dnsAddress), Timeout: dnsTimeout, UDPSize: dns.DefaultMsgSize}
	conn, err := client.DialContext(ctx, a.dnsAddress)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	a.queries.Store(socketAt(conn.LocalAddr()), struct{}{})
	defer a.queries.Delete(socketAt(conn.LocalAddr()))
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	forwarded := query.Copy()
	forwarded.Id = dns.Id() // the client's may be predictable
	m, _, err := client.ExchangeWithConnContext(ctx, forwarded, conn)
	if err != nil {
		return nil, err
	}
	m.Id = query.Id
	m.Compress = true // it may not fit otherwise
	return m, nil
}
