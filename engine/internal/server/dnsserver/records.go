// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
)

func header(name string, rrtype uint16, ttl time.Duration) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: rrtype, Class: dns.ClassINET, Ttl: seconds(ttl)}
}

// addressRecords returns the A and AAAA records of a host that match qtype.
func addressRecords(name string, h dnshost.Host, qtype uint16, ttl time.Duration) (all []dns.RR) {
	if h.V4.IsValid() && (qtype == dns.TypeA || qtype == dns.TypeANY) {
		all = append(all, &dns.A{Hdr: header(name, dns.TypeA, ttl), A: h.V4.AsSlice()})
	}
	if h.V6.IsValid() && (qtype == dns.TypeAAAA || qtype == dns.TypeANY) {
		all = append(all, &dns.AAAA{Hdr: header(name, dns.TypeAAAA, ttl), AAAA: h.V6.AsSlice()})
	}
	return all
}

// metaRecords returns a node's metadata as TXT records: key=value as in RFC 1464, or only the value if the key starts
// with "rfc1035-".
func metaRecords(name string, meta map[string]string, ttl time.Duration) (all []dns.RR) {
	for _, key := range slices.Sorted(maps.Keys(meta)) {
		text := meta[key]
		if !strings.HasPrefix(strings.ToLower(key), "rfc1035-") {
			text = key + "=" + quoteValue(text)
		}
		all = append(all, &dns.TXT{Hdr: header(name, dns.TypeTXT, ttl), Txt: characterStrings(text)})
	}
	return all
}

// quoteValue quotes backquotes and the spaces at both ends, as Consul does. Keys contain nothing that needs quoting.
func quoteValue(value string) string {
	value = strings.ReplaceAll(value, "`", "``")
	rest := strings.TrimLeft(value, " ")
	inner := strings.TrimRight(rest, " ")
	return strings.Repeat("` ", len(value)-len(rest)) + inner + strings.Repeat("` ", len(rest)-len(inner))
}

// characterStrings splits text into strings of at most 255 bytes. The library treats a backslash as an escape.
func characterStrings(text string) (all []string) {
	for {
		n := min(len(text), 255)
		all, text = append(all, strings.ReplaceAll(text[:n], `\`, `\\`)), text[n:]
		if text == "" {
			return all
		}
	}
}

// A recordSet appends records to a list, each only once.
type recordSet map[recordKey]bool

// A recordKey identifies a record. Most are addresses, and formatting them would cost more than the rest of a response.
type recordKey struct {
	name, text string
	ip         netip.Addr
	ttl        uint32
}

func keyOfRecord(rr dns.RR) recordKey {
	var address []byte
	switch rr := rr.(type) {
	case *dns.A:
		address = rr.A.To4()
	case *dns.AAAA:
		address = rr.AAAA
	}
	ip, ok := netip.AddrFromSlice(address)
	if !ok {
		return recordKey{text: rr.String()}
	}
	return recordKey{name: rr.Header().Name, ip: ip, ttl: rr.Header().Ttl}
}

func (s recordSet) add(to []dns.RR, more ...dns.RR) []dns.RR {
	for _, rr := range more {
		if key := keyOfRecord(rr); !s[key] {
			s[key], to = true, append(to, rr)
		}
	}
	return to
}
