// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
)

const (
	// maxAnswers is the number of A records that fill a message of 64 KiB.
	maxAnswers = 4096
	// maxAliases bounds the host names that one query resolves, and so the length of a chain of CNAME records.
	maxAliases = 8
	// minAddressSize and minLocationSize are the sizes of an A record, and of an SRV record without its target, if
	// their names are compressed.
	minAddressSize, minLocationSize = 16, 18
)

// A result holds the records of a name before they are fitted into a message.
type result struct {
	// exists is false for NXDOMAIN.
	exists bool
	// interchangeable means that each answer is an instance of a service, so that a subset is a useful response.
	interchangeable   bool
	answer, authority []dns.RR
	// additional holds records by the name that an answer refers to. notes are dropped first if space is short.
	additional, notes map[string][]dns.RR
	// granted is the number of answers at the last turn.
	granted int
}

// A lookup resolves one query, including the host names that it leads to.
type lookup struct {
	*Server

	turn    *turn
	size    int // of the largest response that the client accepts
	udp     bool
	aliases int

	// sender and subnet, which may be nil, identify the client.
	sender net.Addr
	subnet *dns.EDNS0_SUBNET
	// personal is set if another client might get another response.
	personal bool
}

// enough returns the number of answers beyond which more would not change the response. It is one more than the
// response can hold, so that fit notices the truncation. Each answer takes at least size bytes.
func (l *lookup) enough(size int) int {
	if l.udp && l.size == dns.MinMsgSize && l.aliases == 0 { // the limit does not apply to the target of an alias
		return min(l.cfg.UDPAnswerLimit, l.size/size) + 1
	}
	return min(max(l.size, dns.MinMsgSize)/size+1, maxAnswers)
}

// need returns what the response can hold of the instances of a service.
func (l *lookup) need(qtype uint16) dnshost.Need {
	need := dnshost.Need{Type: dnshost.RecordType(dns.TypeToString[qtype]), Records: l.enough(minLocationSize)}
	if qtype != dns.TypeSRV {
		need.Records = min(cmp.Or(l.cfg.ARecordLimit, maxAnswers), l.enough(minAddressSize))
	}
	return need
}

// resolve returns the records of a name in one of the served domains.
func (l *lookup) resolve(ctx context.Context, q dns.Question, s subject) (result, error) {
	if s.kind == kindInvalid {
		return result{}, nil
	}
	if s.datacenter == l.cfg.Datacenter {
		s.datacenter = ""
	}
	switch {
	case s.kind == kindAddress:
		return result{exists: true, answer: addressRecords(q.Name, dnshost.OfAddress(s.address), q.Qtype, l.cfg.NodeTTL)}, nil
	case s.kind == kindBranch && s.datacenter == "":
		return result{exists: true}, nil
	}
	c, err := l.cfg.Source.Catalog(ctx, s.datacenter, l.cfg.Freshness)
	if errors.Is(err, ErrNoDatacenter) {
		return result{}, nil
	}
	if err != nil {
		return result{}, err
	}
	switch s.kind {
	case kindApex:
		return l.apex(ctx, c, q, s)
	case kindReverse:
		return l.reverse(ctx, c, q, s)
	case kindNode:
		return l.node(ctx, c, q, s)
	case kindService:
		return l.service(ctx, c, q, s)
	case kindQuery:
		return l.query(ctx, c, q, s)
	}
	return result{exists: true}, nil
}

func (l *lookup) node(ctx context.Context, c Catalog, q dns.Question, s subject) (result, error) {
	n, ok, err := c.Node(ctx, s.name)
	if err != nil {
		return result{}, err
	}
	if !ok { // example.node.consul exists if a node is named a.example
		exists, err := c.HasNodeBelow(ctx, s.name)
		return result{exists: exists}, err
	}
	return l.nodeRecords(ctx, q, &n), nil
}

func (l *lookup) nodeRecords(ctx context.Context, q dns.Question, n *api.Node) result {
	r := result{exists: true}
	h, valid := dnshost.OfNode(n)
	switch {
	case !valid:
	case h.Name != "" && q.Qtype != dns.TypeTXT:
		r.answer = l.alias(ctx, q, h.Name, l.cfg.NodeTTL)
	default:
		r.answer = addressRecords(q.Name, h, q.Qtype, l.cfg.NodeTTL)
	}
	if meta := metaRecords(q.Name, n.Meta, l.cfg.NodeTTL); q.Qtype == dns.TypeTXT || q.Qtype == dns.TypeANY && h.Name == "" {
		r.answer = append(r.answer, meta...)
	} else if !l.cfg.OmitNodeMeta {
		r.notes = map[string][]dns.RR{q.Name: meta}
	}
	return r
}

func (l *lookup) service(ctx context.Context, c Catalog, q dns.Question, s subject) (result, error) {
	service, err := c.Service(ctx, s.name)
	if err != nil {
		return result{}, err
	}
	served := service.served(l.cfg.OnlyPassing)
	// b.web.service.consul exists if a tag is a.b, and _tcp.service.consul because _web._tcp.service.consul may.
	branch := underscored(s.name)
	if s.tag != "" {
		branch = served.branches[s.tag]
	}
	r := l.instances(ctx, q, l.zone(s.datacenter, s.domain), served.group(s.tag), l.cfg.serviceTTL(s.name))
	r.exists = r.exists || branch
	return r, nil
}

// query keeps the order of the results, which may have the nearest instance first.
func (l *lookup) query(ctx context.Context, c Catalog, q dns.Question, s subject) (result, error) {
	l.personal = true
	execution := Execution{Name: s.name, Client: clientAddress(l.subnet, l.sender), Need: l.need(q.Qtype)}
	if s.datacenter != "" && execution.Client.IsLoopback() { // it would stand for a machine of that datacenter
		execution.Client = netip.Addr{}
	}
	found, ok, err := c.Query(ctx, execution)
	if err != nil || !ok {
		return result{exists: underscored(s.name) && !strings.Contains(s.name, ".")}, err
	}
	ttl, err := time.ParseDuration(found.DNS.TTL)
	if err != nil { // the TTL is empty: invalid values are refused when a query is written
		ttl = l.cfg.serviceTTL(strings.ToLower(found.Service))
	}
	return l.instances(ctx, q, l.zone(strings.ToLower(found.Datacenter), s.domain), orderedGroup(found.Nodes), ttl), nil
}

// zone returns the suffix of the names in a datacenter.
func (s *Server) zone(datacenter, domain string) string {
	return cmp.Or(datacenter, s.cfg.Datacenter) + "." + domain
}

// instances returns the records of as many instances of a service as the response needs.
func (l *lookup) instances(ctx context.Context, q dns.Question, zone string, g group, ttl time.Duration) result {
	if q.Qtype == dns.TypeSRV {
		return l.locations(ctx, q, zone, g, ttl)
	}
	r := result{exists: g.exists, interchangeable: true}
	// A name with a CNAME record has no others (RFC 1034, section 3.6.2), so addresses take precedence over host names.
	if !g.v4 && !g.v6 {
		for first := range g.sample() {
			return result{exists: true, answer: l.alias(ctx, q, first.Name, ttl)}
		}
	}
	if q.Qtype != dns.TypeANY && (q.Qtype != dns.TypeA || !g.v4) && (q.Qtype != dns.TypeAAAA || !g.v6) {
		return r
	}
	limit := l.need(q.Qtype).Records
	seen := map[netip.Addr]bool{}
	unseen := func(ip netip.Addr) netip.Addr {
		if ip = ip.WithZone(""); seen[ip] {
			return netip.Addr{}
		}
		seen[ip] = true
		return ip
	}
	for i := range g.sample() {
		if len(r.answer) >= limit || !l.mayGrow(&r) {
			break
		}
		r.answer = append(r.answer, addressRecords(q.Name, dnshost.Host{V4: unseen(i.V4), V6: unseen(i.V6)}, q.Qtype, ttl)...)
	}
	return r
}

// mayGrow waits for the turn to add answers, once for each freeRecords of them. It returns false if the query is dropped.
func (l *lookup) mayGrow(r *result) bool {
	if len(r.answer) < r.granted+freeRecords {
		return true
	}
	r.granted = len(r.answer)
	return l.turn.await(len(r.answer) + 1)
}

// locations returns SRV records, with the addresses of their targets.
func (l *lookup) locations(ctx context.Context, q dns.Question, zone string, g group, ttl time.Duration) result {
	r := result{exists: len(g.instances) > 0, interchangeable: true, additional: map[string][]dns.RR{}, notes: map[string][]dns.RR{}}
	seen := map[dns.SRV]bool{}
	limit, size := l.need(q.Qtype).Records, 0
	for i := range g.sample() {
		if len(r.answer) >= limit || size > max(l.size, dns.MinMsgSize) || !l.mayGrow(&r) {
			break
		}
		target, h := i.Target(zone)
		endpoint := dns.SRV{Target: target, Port: i.port}
		if seen[endpoint] {
			continue
		}
		seen[endpoint] = true
		size += minLocationSize + len(target) // a target is never compressed (RFC 2782)
		r.answer = append(r.answer, &dns.SRV{Hdr: header(q.Name, dns.TypeSRV, ttl), Priority: 1, Weight: i.weight, Port: i.port, Target: target})
		if node := i.Node + ".node." + zone; !l.cfg.OmitNodeMeta && len(i.meta) > 0 && dnshost.IsName(node) {
			r.notes[target] = append(r.notes[target], metaRecords(node, i.meta, ttl)...)
		}
		if _, done := r.additional[target]; done {
			continue
		}
		r.additional[target] = addressRecords(target, h, dns.TypeANY, ttl)
		if h.Name != "" {
			r.additional[target] = l.follow(ctx, target, dns.TypeA)
		}
	}
	return r
}

// alias returns a CNAME record, followed by the records of its target.
func (l *lookup) alias(ctx context.Context, q dns.Question, target string, ttl time.Duration) []dns.RR {
	all := []dns.RR{&dns.CNAME{Hdr: header(q.Name, dns.TypeCNAME, ttl), Target: target}}
	if q.Qtype != dns.TypeA && q.Qtype != dns.TypeAAAA {
		return all
	}
	return recordSet{}.add(nil, append(all, l.follow(ctx, target, q.Qtype)...)...) // a loop repeats its records
}

// follow resolves a host name from the catalog. It returns nothing if that fails: the client can still resolve it.
func (l *lookup) follow(ctx context.Context, name string, qtype uint16) []dns.RR {
	if l.aliases++; l.aliases > maxAliases {
		return nil
	}
	l.turn.end()
	if s := parse(name, l.domains); s.kind != kindForeign {
		r, _ := l.resolve(ctx, dns.Question{Name: name, Qtype: qtype, Qclass: dns.ClassINET}, s)
		return r.answer
	}
	m, err := l.recurse(ctx, new(dns.Msg).SetQuestion(name, qtype), "udp")
	if err != nil {
		return nil
	}
	return m.Answer
}

// ErrNoDatacenter means that a datacenter is not configured.
var ErrNoDatacenter = errors.New("no such datacenter")

// A Source provides the catalogs of the datacenters, as the node's DNS token sees them.
type Source interface {
	// Catalog returns the catalog of a datacenter, or of this node's if the name is empty. It serves one query.
	Catalog(ctx context.Context, datacenter string, f Freshness) (Catalog, error)
}

// A Catalog is the catalog of one datacenter. Names are case-insensitive.
type Catalog interface {
	// Node returns a node; ok is false if there is none.
	Node(ctx context.Context, name string) (node api.Node, ok bool, err error)
	// NodesAt returns the nodes that have an address, also as a tagged one. It may return others too.
	NodesAt(ctx context.Context, address netip.Addr) ([]api.Node, error)
	// HasNodeBelow reports whether the name of a node ends in a dot and domain, which is in lower case.
	HasNodeBelow(ctx context.Context, domain string) (bool, error)
	// Service returns the instances of a service. An unknown service has none.
	Service(ctx context.Context, name string) (*Service, error)
	// ServicesAt returns the names of the services that have an instance with this address of its own.
	ServicesAt(ctx context.Context, address netip.Addr) ([]string, error)
	// Query executes a prepared query for this node; ok is false if none matches the name.
	Query(ctx context.Context, e Execution) (result api.QueryResult, ok bool, err error)
}

// An Execution is a request for the results of a prepared query.
type Execution struct {
	Name string
	// Client is the address for Near = "_ip". The zero Addr stands for this node.
	Client netip.Addr
	// Need lets the result omit the instances that do not change the response.
	Need dnshost.Need
}
