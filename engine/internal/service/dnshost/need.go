// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnshost

import (
	"iter"
	"net/netip"
	"net/url"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// NoServicesHeader is set on a server's list of the nodes at an address if the caller can read no service at that address
// either. It saves a reverse lookup its second request.
const NoServicesHeader = "X-Holdfast-No-Services"

// A RecordType is the mnemonic of a type of DNS records.
type RecordType string

// The types for which the instances of a service have records.
const (
	A    RecordType = "A"
	AAAA RecordType = "AAAA"
	ANY  RecordType = "ANY"
	SRV  RecordType = "SRV"
)

// A Need is what a DNS response can hold. The zero value stands for all instances.
type Need struct {
	Type    RecordType
	Records int
}

// Query returns the parameters that send a need to a server. One of the previous release ignores them.
func (n Need) Query() url.Values {
	if n.Records == 0 {
		return url.Values{}
	}
	return url.Values{"dns-type": {string(n.Type)}, "dns-records": {strconv.Itoa(n.Records)}}
}

// NeedOf reverses Need.Query.
func NeedOf(query url.Values) Need {
	records, err := strconv.Atoi(query.Get("dns-records"))
	if err != nil || records <= 0 {
		return Need{}
	}
	return Need{RecordType(query.Get("dns-type")), records}
}

// A Census summarizes some instances, so that Need.Take does not search them for records that they lack.
type Census struct {
	v4, v6 int  // distinct addresses
	valid  bool // an instance has an IP address or a host name
}

// CensusOf visits all instances.
func CensusOf(all []*api.ServiceEntry) (c Census) {
	seen := make(addresses, len(all))
	for _, e := range all {
		l, ok := Locate(e)
		c.valid = c.valid || ok
		c.v4 += seen.add(l.V4)
		c.v6 += seen.add(l.V6)
	}
	return c
}

type addresses map[netip.Addr]struct{}

// add returns the number of records that an address adds to those of the others: 0 or 1.
func (seen addresses) add(ip netip.Addr) int {
	ip = ip.WithZone("")
	if _, ok := seen[ip]; ok || !ip.IsValid() {
		return 0
	}
	seen[ip] = struct{}{}
	return 1
}

// Take returns those of some instances that lead to the same response as all of them, in their order. It omits the ones that
// repeat a record, and stops when the response is full. c is the census of all.
func (n Need) Take(c Census, all iter.Seq[*api.ServiceEntry]) []api.ServiceEntry {
	records, recordsOf := n.plan(c)
	taken := []api.ServiceEntry{}
	for e := range all {
		if added := recordsOf(e); added > 0 {
			taken = append(taken, *e)
			records -= added
		}
		if records <= 0 {
			break
		}
	}
	return taken
}

// plan returns the number of records to collect, and a function that counts those that the next instance adds.
func (n Need) plan(c Census) (records int, recordsOf func(*api.ServiceEntry) int) {
	v4 := c.v4 > 0 && (n.Type == A || n.Type == ANY)
	v6 := c.v6 > 0 && (n.Type == AAAA || n.Type == ANY)
	switch {
	case n.Type == SRV && c.valid:
		return n.Records, countEndpoints()
	case v4 && v6:
		return min(n.Records, c.v4+c.v6), countAddresses(v4, v6)
	case v4:
		return min(n.Records, c.v4), countAddresses(v4, v6)
	case v6:
		return min(n.Records, c.v6), countAddresses(v4, v6)
	case c.v4+c.v6 > 0: // one address shows that the name exists, and is not an alias
		return 1, countAddresses(true, true)
	}
	return 1, func(e *api.ServiceEntry) int { // the target of the alias, or else any instance to show that the name exists
		if _, ok := Locate(e); ok == c.valid {
			return 1
		}
		return 0
	}
}

func countAddresses(v4, v6 bool) func(*api.ServiceEntry) int {
	seen := addresses{}
	return func(e *api.ServiceEntry) (added int) {
		l, _ := Locate(e) // an invalid one has no addresses
		if v4 {
			added += seen.add(l.V4)
		}
		if v6 {
			added += seen.add(l.V6)
		}
		return added
	}
}

func countEndpoints() func(*api.ServiceEntry) int {
	type endpoint struct {
		target string
		port   int
	}
	seen := map[endpoint]bool{}
	return func(e *api.ServiceEntry) int {
		l, ok := Locate(e)
		if !ok {
			return 0
		}
		target, _ := l.Target("")
		at := endpoint{target, e.Service.Port}
		if seen[at] {
			return 0
		}
		seen[at] = true
		return 1
	}
}
