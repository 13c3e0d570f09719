// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// ErrQuestion is wrapped by the error for a name or a record type that no query can have.
var ErrQuestion = errors.New("invalid question")

// An Explainer explains a node's responses. It is safe for concurrent use.
//
// The code that builds responses decides whether an instance is included: the Explainer runs it on what the node's Source has,
// less what the caller may not read. A second read, with the caller's own requests, finds the instances that the Source lacks
// or has in an older version. No step sees an entry that is hidden from the caller, so no result can depend on one.
type Explainer struct {
	server *Server
	off    *api.Reason
}

// NewExplainer returns the Explainer for the servers that have a configuration. listens is false if none could be started.
func NewExplainer(cfg Config, listens bool) *Explainer {
	cfg.Metrics = nil
	x := &Explainer{server: newServer(cfg)}
	switch {
	case cfg.Address == "":
		x.off = &api.Reason{Code: api.ReasonDNSOff, Text: "this node does not serve DNS", Remedy: "Set ports.dns, or query another node."}
	case !listens:
		x.off = &api.Reason{Code: api.ReasonDNSOff, Text: "this node could not open its DNS port", Remedy: "See its status, and free the port."}
	}
	return x
}

// An Inquiry is a request for an explanation.
type Inquiry struct {
	api.DNSQuestion

	// Requests passes requests to the HTTP API as those of the caller.
	Requests http.RoundTripper
	// Caller and Token resolve the caller's token and the node's DNS token. They return nil while ACLs are disabled.
	Caller, Token func(context.Context) (*acl.Identity, error)
}

// An explanation is the state of one Inquiry.
type explanation struct {
	*Server

	in       Inquiry
	question dns.Question
	subject  subject
	out      api.DNSExplanation

	// failure is set if DNS responds with SERVFAIL, and leaderless if the caller's reads did not reach the leader.
	failure    *api.Reason
	leaderless bool
	// caller and token are resolved after the reads, during which a lagging server may apply a revocation.
	caller, token *acl.Identity
}

// Explain returns the explanation, without its Node. If the API refuses one of the caller's requests, the error is a
// *jsonclient.StatusError.
func (x *Explainer) Explain(ctx context.Context, in Inquiry) (api.DNSExplanation, error) {
	e := &explanation{Server: x.server, in: in}
	e.out.Instances = []api.ExplainedInstance{}
	if err := e.parseQuestion(ctx); err != nil {
		return api.DNSExplanation{}, err
	}
	if err := e.explain(ctx); err != nil {
		return api.DNSExplanation{}, err
	}
	e.explainFromEvents(ctx)
	for _, why := range []*api.Reason{e.failure, x.off} {
		if why != nil {
			e.omitAll(*why)
		}
	}
	if e.leaderless {
		e.note(api.ReasonNoLeader, "no leader responded, so this node's copy of the catalog may be outdated")
	}
	if !e.caller.MayAll(aclrules.Node, "", aclrules.Read) || !e.caller.MayAll(aclrules.Service, "", aclrules.Read) {
		e.note(api.ReasonRestricted, "your token may not read all nodes and services, and the explanation covers only those that it may")
	}
	slices.SortFunc(e.out.Instances, omittedFirst)
	return e.out, nil
}

func omittedFirst(a, b api.ExplainedInstance) int {
	switch {
	case a.Included == b.Included:
		return cmp.Or(cmp.Compare(a.Datacenter, b.Datacenter), cmp.Compare(a.Node, b.Node), cmp.Compare(a.ServiceID, b.ServiceID), cmp.Compare(a.Service, b.Service))
	case a.Included:
		return 1
	}
	return -1
}

// parseQuestion determines the query that is explained.
func (e *explanation) parseQuestion(ctx context.Context) error {
	name, service := e.in.Name, e.in.Service
	if (name == "") == (service == "") {
		return fmt.Errorf("%w: specify either a name or a service", ErrQuestion)
	}
	if service == "" {
		wire, ok := asReceived(name)
		e.question.Name, e.subject = wire, parse(wire, e.domains)
		switch {
		case !strings.Contains(name, "."), e.subject.kind == kindForeign && e.isService(ctx, name):
			service = name
		case !ok:
			return fmt.Errorf("%w: %q is not a DNS name", ErrQuestion, name)
		}
	}
	switch {
	case service != "":
		e.question = dns.Question{Name: e.serviceName(service), Qtype: dns.TypeANY}
		e.subject = subject{kind: kindService, domain: e.cfg.Domain, name: strings.ToLower(service)}
	case e.subject.kind == kindReverse:
		e.question.Qtype = dns.TypePTR
	case underscored(name):
		e.question.Qtype = dns.TypeSRV
	default:
		e.question.Qtype = dns.TypeA
	}
	if e.in.Type != "" {
		e.question.Qtype = dns.StringToType[strings.ToUpper(e.in.Type)]
	}
	e.question.Qclass = dns.ClassINET
	if e.question.Qtype == dns.TypeNone || refusal(&dns.Msg{Question: []dns.Question{e.question}}) != dns.RcodeSuccess {
		return fmt.Errorf("%w: DNS does not serve the record type %q: use A, AAAA, SRV or another", ErrQuestion, e.in.Type)
	}
	if e.subject.datacenter == e.cfg.Datacenter {
		e.subject.datacenter = ""
	}
	e.out.Name, e.out.Type = e.question.Name, dns.TypeToString[e.question.Qtype]
	return nil
}

// asReceived returns a name as a server decodes it from a query.
func asReceived(name string) (_ string, ok bool) {
	wire := make([]byte, 256)
	if _, err := dns.PackDomainName(dns.Fqdn(name), wire, 0, nil, false); err != nil {
		return "", false
	}
	name, _, err := dns.UnpackDomainName(wire, 0)
	return name, err == nil
}

// isService reports whether the caller can read an instance of a service. Without a catalog, a name is taken for a DNS name.
func (e *explanation) isService(ctx context.Context, name string) bool {
	entries, err := e.currentInstances(ctx, "", name)
	return err == nil && len(entries) > 0
}

func (e *explanation) explain(ctx context.Context) error {
	s := e.subject
	switch s.kind {
	case kindForeign:
		e.noteForwarding("the name is outside of " + strings.Join(e.domains, " and "))
		return nil
	case kindInvalid:
		e.note(api.ReasonName, "the response is NXDOMAIN, because the name has no known form, such as NAME.service.%[1]s, NAME.node.%[1]s or NAME.query.%[1]s", s.domain)
		return nil
	case kindAddress:
		e.explainAddress(ctx)
		return nil
	case kindApex:
		e.note(api.ReasonName, "the domain has only an SOA record, and NS records for up to %d instances of %s", maxNameServers, e.serviceName(serversService))
		return nil
	}
	served, cancel := context.WithTimeout(ctx, e.timeout(e.subject))
	defer cancel()
	c, err := e.cfg.Source.Catalog(served, e.subject.datacenter, e.cfg.Freshness)
	if errors.Is(err, ErrNoDatacenter) {
		return e.noteUnknown(ctx, "datacenter", e.subject.datacenter, datacenterNames)
	}
	if err != nil {
		c = unavailable{err}
	}
	switch e.subject.kind {
	case kindService:
		return e.explainService(ctx, c)
	case kindQuery:
		return e.explainQuery(ctx, c)
	case kindNode:
		return e.explainNode(ctx, c)
	case kindReverse:
		return e.explainReverse(ctx, c)
	}
	e.note(api.ReasonName, "the name has no records of its own, but names below it may")
	return nil
}

// lookup returns a lookup that resolves no host names, which could lead to hidden entries or to the recursors.
func (e *explanation) lookup(size int, udp bool) *lookup {
	return &lookup{Server: e.Server, size: size, udp: udp, aliases: maxAliases}
}

func (e *explanation) note(code api.ReasonCode, format string, args ...any) {
	e.out.Notes = append(e.out.Notes, reason(code, format, args...))
}

// noteForwarding says what happens to a query that the catalog does not answer.
func (e *explanation) noteForwarding(why string) {
	if len(e.cfg.Recursors) == 0 {
		e.note(api.ReasonForeign, "%s, and the query is refused because the node has no recursors", why)
	} else {
		e.note(api.ReasonForeign, "%s, so the query goes to the recursors", why)
	}
}

// omitAll adds a reason that applies to the whole response.
func (e *explanation) omitAll(why api.Reason) {
	e.out.Notes = append(e.out.Notes, why)
	why.Remedy = ""
	for n := range e.out.Instances {
		i := &e.out.Instances[n]
		i.Included, i.Reasons = false, append(i.Reasons, why)
	}
}
