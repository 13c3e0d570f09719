// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/proximity"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Config configures a Server.
type Config struct {
	Options

	Address    string // host:port, UDP and TCP
	Domain     string // consul. by default
	Datacenter string
	Source     Source
	Logger     hclog.Logger
	// Listen, if set, opens the only listener, for DNS over a stream.
	Listen func(address string) (net.Listener, error)

	// Ledger is charged for connections and queries. It may be nil.
	Ledger *budget.Ledger
	// Metrics counts the queries. It may be nil.
	Metrics *telemetry.Sink
	// Node labels the samples that Consul has.
	Node string
	// Gate is where large responses take turns. It may be nil.
	Gate *cpugate.Gate
	// Descriptors is the process's limit of open files, or 0 if it has none.
	Descriptors int
	// Relays means that any query may need a connection to a server.
	Relays bool
	// Front, if set, responds to the queries.
	Front Front
}

// A Front returns the response to a query from an address. own returns that of the Server.
type Front func(ctx context.Context, query *dns.Msg, from net.Addr, own func() *dns.Msg) *dns.Msg

const (
	localTimeout = 2 * time.Second
	// remoteTimeout is for queries that may involve other datacenters. Resolvers wait for 5 s.
	remoteTimeout = 4 * time.Second
)

// Server serves DNS until Close. Goroutines: one per listener, and one per query.
type Server struct {
	cfg     Config
	domains []string // canonical, longest first, as parse requires
	servers []*dns.Server
	counted counters

	limits
}

func newServer(cfg Config) *Server {
	cfg.Options = cfg.withDefaults()
	cfg.Domain = dns.CanonicalName(cmp.Or(cfg.Domain, "consul."))
	cfg.Datacenter = strings.ToLower(cfg.Datacenter)
	s := &Server{cfg: cfg, domains: []string{cfg.Domain}, counted: newCounters(cfg.Metrics), limits: newLimits(&cfg)}
	if cfg.AltDomain != "" {
		s.domains = append(s.domains, dns.CanonicalName(cfg.AltDomain))
		slices.SortFunc(s.domains, func(a, b string) int { return len(b) - len(a) })
	}
	return s
}

// Start opens both listeners.
func Start(cfg Config) (*Server, error) {
	s := newServer(cfg)
	networks := []string{"udp", "tcp"}
	if cfg.Listen != nil {
		networks = []string{"tcp"}
	}
	for _, network := range networks {
		ready, failed := make(chan struct{}), make(chan error, 1)
		server := &dns.Server{Addr: cfg.Address, Net: network, Handler: s, UDPSize: dns.DefaultMsgSize, NotifyStartedFunc: func() { close(ready) }}
		go func() { failed <- s.serve(server) }()
		select {
		case <-ready:
			s.servers = append(s.servers, server)
		case err := <-failed:
			return nil, errors.Join(fmt.Errorf("listening for DNS on %s (%s): %w", cfg.Address, network, err), s.Close())
		}
	}
	return s, nil
}

func (s *Server) serve(server *dns.Server) error {
	if server.Net == "udp" {
		return server.ListenAndServe()
	}
	listen := s.cfg.Listen
	if listen == nil {
		listen = func(address string) (net.Listener, error) { return net.Listen("tcp", address) }
	}
	ln, err := listen(server.Addr)
	if err != nil {
		return err
	}
	server.Listener = s.conns.Listen(ln)
	return server.ActivateAndServe()
}

// Close stops the server, and waits for the queries in progress.
func (s *Server) Close() error {
	var errs []error
	for _, server := range s.servers {
		errs = append(errs, server.Shutdown())
	}
	return errors.Join(errs...)
}

// ServeDNS implements dns.Handler.
func (s *Server) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	client := budget.Remote(w.RemoteAddr().String())
	ctx, cancel := context.WithCancel(s.cfg.Gate.For(withClient(context.Background(), client), client))
	defer cancel()
	slot, err := s.queries.Take(client, cancel)
	if err != nil {
		s.counted[outcomeDropped].Add(1)
		return // the client retries
	}
	defer s.consulTimer(query).Stop()
	t := &turn{ctx: ctx, server: s, client: client}
	defer t.end()
	m := s.respondTo(withTurn(ctx, t), query, w.RemoteAddr())
	if !t.await(len(m.Answer) + len(m.Extra)) {
		slot.Release()
		s.counted[outcomeDropped].Add(1)
		return
	}
	s.counted[outcomeOf(m)].Add(1)
	slot.Release() // an unread response is charged with its connection
	if err := w.WriteMsg(m); err != nil {
		s.cfg.Logger.Debug("failed to send a DNS response", "error", err)
	}
}

// respondTo is respond behind the Front.
func (s *Server) respondTo(ctx context.Context, query *dns.Msg, from net.Addr) *dns.Msg {
	if s.cfg.Front == nil {
		return s.respond(ctx, query, from)
	}
	own := func() *dns.Msg { return s.respond(ctx, query, from) }
	if subnetOf(query) != nil || refusal(query) != dns.RcodeSuccess || parse(query.Question[0].Name, s.domains).kind != kindQuery {
		return s.cfg.Front(ctx, query, from, own)
	}
	client := clientAddress(nil, from)
	if !client.IsValid() {
		return s.cfg.Front(ctx, query, from, own)
	}
	m := s.cfg.Front(ctx, withSubnet(query, client), from, own) // a server behind the Front would take this node for the client
	dropSubnet(m, query)
	return m
}

// respond returns the response to a query from an address, whose network is "udp" or "tcp".
func (s *Server) respond(ctx context.Context, query *dns.Msg, from net.Addr) *dns.Msg {
	network := from.Network()
	m := new(dns.Msg).SetReply(query)
	m.Compress, m.RecursionAvailable = !s.cfg.DisableCompression, len(s.cfg.Recursors) > 0
	if query.IsEdns0() != nil {
		m.SetEdns0(dns.DefaultMsgSize, false)
	}
	if m.Rcode = refusal(query); m.Rcode != dns.RcodeSuccess {
		return m
	}
	subnet := echoSubnet(subnetOf(query), m)
	q := query.Question[0]
	subject := parse(q.Name, s.domains)
	if subject.kind == kindForeign {
		return s.forward(ctx, query, m, network)
	}
	timeout := s.timeout(subject)
	bounded, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if timeout == remoteTimeout && !s.cfg.Relays { // it may connect to another datacenter
		holding, err := s.cfg.Ledger.Hold(clientOf(ctx), budget.Request, upstreamCost, cancel)
		if err != nil {
			m.Rcode = dns.RcodeServerFailure
			return m
		}
		defer holding.Release()
	}
	udp := network == "udp"
	size := capacity(query, udp)
	l := &lookup{Server: s, turn: turnOf(ctx), size: size, udp: udp, sender: from, subnet: subnet}
	r, err := l.resolve(bounded, q, subject)
	switch {
	case subject.kind == kindReverse && !r.exists && (err == nil || m.RecursionAvailable): // most addresses are not the catalog's
		return s.forward(ctx, query, m, network)
	case err != nil:
		s.cfg.Logger.Debug("DNS lookup failed", "name", q.Name, "error", err)
		m.Rcode = dns.RcodeServerFailure
		return m
	case !r.exists:
		m.Rcode = dns.RcodeNameError
	case l.personal && subnet != nil:
		subnet.SourceScope = subnet.SourceNetmask
	}
	if len(r.answer) == 0 {
		r.authority = []dns.RR{s.soa(subject.domain)}
	}
	m.Authoritative = true
	s.cfg.fit(m, r, size, udp)
	return m
}

// timeout returns how long a query may wait for the catalog.
func (s *Server) timeout(of subject) time.Duration {
	if of.kind == kindQuery || of.datacenter != "" && of.datacenter != s.cfg.Datacenter {
		return remoteTimeout
	}
	return localTimeout
}

// refusal returns the response code for a query that is not served, and otherwise RcodeSuccess.
func refusal(query *dns.Msg) int {
	opts := slices.DeleteFunc(slices.Clone(query.Extra), func(rr dns.RR) bool { return rr.Header().Rrtype != dns.TypeOPT })
	switch {
	case len(opts) > 1:
		return dns.RcodeFormatError
	case len(opts) == 1 && query.IsEdns0().Version() != 0:
		return dns.RcodeBadVers
	case len(query.Question) != 1 || query.Opcode != dns.OpcodeQuery:
		return dns.RcodeNotImplemented
	}
	if q := query.Question[0]; q.Qclass != dns.ClassINET || q.Qtype == dns.TypeAXFR || q.Qtype == dns.TypeIXFR {
		return dns.RcodeNotImplemented
	}
	return dns.RcodeSuccess
}

// forward returns a recursor's response to a query, or else reply with an error code.
func (s *Server) forward(ctx context.Context, query, reply *dns.Msg, network string) *dns.Msg {
	if len(s.cfg.Recursors) == 0 {
		reply.Rcode = dns.RcodeRefused
		return reply
	}
	reply.Rcode = dns.RcodeServerFailure
	m, err := s.recurse(ctx, query, network)
	if err != nil {
		s.cfg.Logger.Debug("all recursors failed", "name", query.Question[0].Name, "error", err)
		return reply
	}
	m.Truncate(capacity(query, network == "udp")) // compresses the message if it has to
	return m
}

var errNoRecursors = errors.New("no recursors are configured")

// recurse returns the first conclusive response of a recursor to a query.
func (s *Server) recurse(ctx context.Context, query *dns.Msg, network string) (*dns.Msg, error) {
	if len(s.cfg.Recursors) == 0 {
		return nil, errNoRecursors
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	slot, err := s.recursions.Take(clientOf(ctx), cancel)
	if err != nil {
		return nil, err
	}
	defer slot.Release()
	recursors := slices.Values(s.cfg.Recursors)
	if s.cfg.RandomRecursors {
		recursors = proximity.Shuffled(s.cfg.Recursors)
	}
	forwarded := *query
	forwarded.Id = dns.Id() // the client's may be predictable
	client := dns.Client{Net: network, Timeout: s.cfg.RecursorTimeout}
	var last error
	for address := range recursors {
		if _, _, err := net.SplitHostPort(address); err != nil {
			address = net.JoinHostPort(strings.Trim(address, "[]"), "53")
		}
		m, err := exchange(ctx, &client, &forwarded, address)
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

// exchange sends a query to one recursor. Unlike dns.Client.ExchangeContext, it closes its socket when ctx is canceled.
func exchange(ctx context.Context, client *dns.Client, query *dns.Msg, address string) (*dns.Msg, error) {
	conn, err := client.DialContext(ctx, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	m, _, err := client.ExchangeWithConnContext(ctx, query, conn)
	return m, err
}
