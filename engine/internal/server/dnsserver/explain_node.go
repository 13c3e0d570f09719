// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// explainAddress explains a name that has an address in it, and so needs no catalog.
func (e *explanation) explainAddress(ctx context.Context) {
	r, _ := e.lookup(dns.MaxMsgSize, false).resolve(ctx, e.question, e.subject) // it cannot fail
	out := api.ExplainedInstance{Address: e.subject.address.String(), Included: len(r.answer) > 0}
	if !out.Included {
		out.Reasons = []api.Reason{typeReason(dnshost.OfAddress(e.subject.address), e.question.Qtype)}
	}
	e.out.Instances = append(e.out.Instances, out)
}

// nodeIn returns the node that a name refers to, or nil.
func nodeIn(ctx context.Context, c Catalog, name string) (*api.Node, error) {
	n, ok, err := c.Node(ctx, name)
	if !ok {
		return nil, err
	}
	return &n, err
}

func (e *explanation) explainNode(ctx context.Context, c Catalog) error {
	s := e.subject
	served := readAsDNS(ctx, e, func(ctx context.Context) (*api.Node, error) { return nodeIn(ctx, c, s.name) })
	current, unread := readAsCaller(ctx, e, s.datacenter, func(ctx context.Context, c remoteCatalog) (*api.Node, error) { return nodeIn(ctx, c, s.name) })
	if err := cmp.Or(e.tolerate(unread), e.identify(ctx)); err != nil {
		return err
	}
	if served != nil && (current == nil || current.Node != served.Node) && !e.mayShow(served.Node, "") {
		served = nil
	}
	n := cmp.Or(served, current)
	if n == nil {
		return e.noteUnknown(ctx, "node", s.name, nodeNames)
	}
	out := api.ExplainedInstance{Datacenter: s.datacenter, Node: n.Node, Address: n.Address}
	out.Included = served != nil && len(e.lookup(dns.MaxMsgSize, false).nodeRecords(ctx, e.question, served).answer) > 0
	switch h, valid := dnshost.OfNode(n); {
	case served == nil:
		out.Reasons = e.absenceReasons(n.Node, "")
	case out.Included:
	case !valid:
		out.Reasons = append(out.Reasons, addressReason(n.Address))
	default:
		out.Reasons = append(out.Reasons, typeReason(h, e.question.Qtype))
	}
	switch {
	case unread != nil:
	case current == nil:
		out.Reasons = append(out.Reasons, removedReason)
	case current.Address != n.Address:
		out.Reasons = append(out.Reasons, changedReason)
	}
	e.out.Instances = append(e.out.Instances, out)
	return nil //nolint:nilerr // tolerate has turned the failed read into a note
}

// addressOwners are the nodes and services that are registered with one IP address.
//
// The type also implements the two methods of Catalog that lookup.reverse calls. An explanation can thus run the real reverse
// lookup on only those entries that the caller may read. The embedded Catalog is nil, so any other method panics.
type addressOwners struct {
	Catalog

	nodes    []api.Node
	services []string
}

func (o addressOwners) NodesAt(context.Context, netip.Addr) ([]api.Node, error) { return o.nodes, nil }
func (o addressOwners) ServicesAt(context.Context, netip.Addr) ([]string, error) {
	return o.services, nil
}

func (o addressOwners) hasNode(name string) bool {
	return slices.ContainsFunc(o.nodes, func(n api.Node) bool { return n.Node == name })
}

func ownersOf(ctx context.Context, c Catalog, address netip.Addr) (o addressOwners, err error) {
	o.nodes, err = c.NodesAt(ctx, address)
	if err != nil {
		return o, err
	}
	o.nodes = slices.DeleteFunc(o.nodes, func(n api.Node) bool { return !isAt(&n, address) })
	o.services, err = c.ServicesAt(ctx, address)
	return o, err
}

func (e *explanation) explainReverse(ctx context.Context, c Catalog) error {
	address := e.subject.address
	served := readAsDNS(ctx, e, func(ctx context.Context) (addressOwners, error) { return ownersOf(ctx, c, address) })
	current, err := readAsCaller(ctx, e, "", func(ctx context.Context, c remoteCatalog) (addressOwners, error) { return ownersOf(ctx, c, address) })
	if err := cmp.Or(err, e.identify(ctx)); err != nil {
		return err
	}
	served.nodes = slices.DeleteFunc(served.nodes, func(n api.Node) bool { return !current.hasNode(n.Node) })
	served.services = slices.DeleteFunc(served.services, func(name string) bool { return !slices.Contains(current.services, name) })
	r, err := e.lookup(dns.MaxMsgSize, false).reverse(ctx, served, e.question, e.subject)
	if err != nil {
		return err
	}
	add := func(out api.ExplainedInstance, name string, known bool) {
		out.Address = address.String()
		out.Included = slices.ContainsFunc(r.answer, func(rr dns.RR) bool {
			ptr, ok := rr.(*dns.PTR)
			return ok && ptr.Ptr == name
		})
		if !out.Included {
			out.Reasons = e.reverseReasons(&out, name, known)
		}
		e.out.Instances = append(e.out.Instances, out)
	}
	for _, n := range current.nodes {
		add(api.ExplainedInstance{Node: n.Node}, e.nodePointer(n.Node), served.hasNode(n.Node))
	}
	for _, service := range current.services {
		add(api.ExplainedInstance{Service: service}, e.serviceName(service), slices.Contains(served.services, service))
	}
	if !r.exists {
		e.noteForwarding("DNS has no record for the address from an entry that you may read")
	}
	return nil
}

// reverseReasons describe an entry that has the address, and whose name is not in the response. known means that DNS has it.
func (e *explanation) reverseReasons(of *api.ExplainedInstance, name string, known bool) []api.Reason {
	switch {
	case !known && of.Node == "" && e.failure == nil && e.token.May(aclrules.Service, of.Service, aclrules.Read):
		return []api.Reason{reason(api.ReasonPermission, "the DNS token may not read its node, or this node's copy is outdated")}
	case !known:
		return e.absenceReasons(of.Node, of.Service)
	case e.question.Qtype != dns.TypePTR:
		return []api.Reason{reason(api.ReasonRecordType, "an address has only PTR records")}
	case !dnshost.IsName(name):
		return []api.Reason{reason(api.ReasonName, "%s is not a host name", quote(name))}
	}
	return []api.Reason{reason(api.ReasonSuperseded, "a node has the address too, or a service whose name sorts first")}
}
