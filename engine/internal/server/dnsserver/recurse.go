// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

var errNoRecursors = errors.New("no recursors are configured")

// recurse returns the first conclusive response of a recursor to a query.
func (s *Server) recurse(ctx context.Context, query *dns.Msg, network string) (*dns.Msg, error) {
	recursors := slices.Clone(s.cfg.Recursors)
	if s.cfg.RandomRecursors {
		rand.Shuffle(len(recursors), func(i, j int) { recursors[i], recursors[j] = recursors[j], recursors[i] })
	}
	forwarded := query.Copy()
	forwarded.Id = dns.Id() // the client's may be predictable
	client := dns.Client{Net: network, Timeout: s.cfg.RecursorTimeout}
	last := errNoRecursors
	for _, address := range recursors {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), "53")
		}
		m, _, err := client.ExchangeContext(ctx, forwarded, address)
		switch {
		case err != nil:
			last = fmt.Errorf("recursor %s: %w", address, err)
		case m.Rcode != dns.RcodeSuccess && m.Rcode != dns.RcodeNameError:
			last = fmt.Errorf("recursor %s: %s", address, dns.RcodeToString[m.Rcode])
		default:
			m.Id = query.Id
			return m, nil
		}
	}
	return nil, last
}
