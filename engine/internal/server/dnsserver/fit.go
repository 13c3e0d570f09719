// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"slices"
	"sort"

	"github.com/miekg/dns"
)

// maxUDPSize is the largest payload of a UDP datagram over IPv4.
const maxUDPSize = 65507

// capacity returns the size of the largest response that the sender of a query accepts.
func capacity(query *dns.Msg, udp bool) int {
	if !udp {
		return dns.MaxMsgSize
	}
	if opt := query.IsEdns0(); opt != nil {
		return min(max(int(opt.UDPSize()), dns.MinMsgSize), maxUDPSize)
	}
	return dns.MinMsgSize
}

// fit fills m with as much of r as size allows. It drops notes first, and then answers together with their additional
// records, since clients such as HAProxy rely on those. m already has its question, and its OPT record if any.
func (o *Options) fit(m *dns.Msg, r result, size int, udp bool) {
	if udp && size == dns.MinMsgSize && r.interchangeable && len(r.answer) > o.UDPAnswerLimit {
		r.answer, m.Truncated = r.answer[:o.UDPAnswerLimit], o.EnableTruncate
	}
	opt := m.Extra
	fits := func(answers int, extra ...map[string][]dns.RR) bool {
		m.Answer, m.Ns, m.Extra = r.answer[:answers], r.authority, nil
		seen := recordSet{}
		for _, byName := range extra {
			added := map[string]bool{}
			for _, rr := range slices.Concat(m.Answer, m.Ns) {
				if name := refersTo(rr); !added[name] {
					added[name], m.Extra = true, seen.add(m.Extra, byName[name]...)
				}
			}
		}
		m.Extra = append(m.Extra, opt...)
		return m.Len() <= size
	}
	all := len(r.answer)
	if fits(all, r.additional, r.notes) || fits(all, r.additional) {
		return
	}
	most := sort.Search(all, func(n int) bool { return !fits(n+1, r.additional) })
	if most > 0 {
		fits(most, r.additional)
	} else if !fits(min(all, 1)) {
		r.authority = nil
		fits(0)
	}
	m.Truncated = udp // the client can get more over TCP (RFC 2181, section 9)
}

// refersTo returns the name whose records belong in the additional section for rr.
func refersTo(rr dns.RR) string {
	switch rr := rr.(type) {
	case *dns.SRV:
		return rr.Target
	case *dns.NS:
		return rr.Ns
	}
	return rr.Header().Name
}
