// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// instanceEffort is that of decoding or judging an instance, in the unit of cpugate.Work.Spend.
const instanceEffort = 1 << 10

// A candidate is an instance that the caller may read.
type candidate struct {
	// entry is the version that DNS has, or else the caller's.
	entry *api.ServiceEntry
	// served is nil if DNS lacks the instance, and absence then has the reasons.
	served  *Instance
	absence []api.Reason
	// current is the caller's version. It is nil if the catalog no longer has the instance.
	current *api.ServiceEntry
}

type instanceKey struct{ node, id string }

func keyOf(e *api.ServiceEntry) instanceKey { return instanceKey{e.Node.Node, e.Service.ID} }

func addressOf(e *api.ServiceEntry) string { return cmp.Or(e.Service.Address, e.Node.Address) }

// A selection is how a name chooses among the instances of a service.
type selection struct {
	// group is the decision, by the code that answers queries.
	group func(served []candidate) group
	// reasons describes why group omits an entry.
	reasons func(*api.ServiceEntry) []api.Reason
}

func (e *explanation) explainService(ctx context.Context, c Catalog) error {
	s := e.subject
	all, err := e.candidates(ctx, c, s.name)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return e.noteUnknown(ctx, "service", s.name, serviceNames)
	}
	by := selection{reasons: e.serviceReasons, group: func(served []candidate) group {
		var instances []*Instance
		for _, one := range served {
			instances = append(instances, one.served)
		}
		return ServiceOf(instances).served(e.cfg.OnlyPassing).group(s.tag)
	}}
	if err := e.judge(ctx, s.datacenter, all, by); err != nil {
		return err
	}
	received, _ := asReceived(e.question.Name)
	if asked := parse(received, e.domains); asked.name != s.name || asked.tag != s.tag {
		e.omitAll(reason(api.ReasonName, "the name of the service is not a single DNS label, so only the HTTP API finds it"))
	}
	return e.noteUnknownTag(ctx, all)
}

func (e *explanation) serviceReasons(entry *api.ServiceEntry) (all []api.Reason) {
	for n := range entry.Checks {
		if check := &entry.Checks[n]; excludes(check.Status, e.cfg.OnlyPassing) {
			all = append(all, checkReason(check, "dns_config.only_passing"))
		}
	}
	if tag := e.subject.tag; tag != "" && !hasTag(entry, tag) {
		all = append(all, reason(api.ReasonTag, "it lacks the tag %s", quote(tag)))
	}
	return all
}

func hasTag(e *api.ServiceEntry, tag string) bool {
	return slices.ContainsFunc(e.Service.Tags, func(is string) bool { return strings.ToLower(is) == tag })
}

func (e *explanation) noteUnknownTag(ctx context.Context, all []candidate) error {
	tag := e.subject.tag
	if tag == "" || slices.ContainsFunc(all, func(c candidate) bool { return hasTag(c.entry, tag) }) {
		return nil
	}
	var known []string
	for _, c := range all {
		known = append(known, c.entry.Service.Tags...)
	}
	why := reason(api.ReasonNotFound, "no instance that you may read has the tag %s", quote(tag))
	err := suggest(ctx, &why, tag, known)
	e.out.Notes = append(e.out.Notes, why)
	return err
}

// candidates joins the instances that DNS has with those that the caller's read returns. DNS is read first, because the other
// read brings the node's copy up to date.
func (e *explanation) candidates(ctx context.Context, c Catalog, name string) (all []candidate, _ error) {
	service := readAsDNS(ctx, e, func(ctx context.Context) (*Service, error) { return c.Service(ctx, name) })
	entries, unread := e.currentInstances(ctx, e.subject.datacenter, name)
	if err := cmp.Or(e.tolerate(unread), e.identify(ctx)); err != nil {
		return nil, err
	}
	current := map[instanceKey]*api.ServiceEntry{}
	for n := range entries {
		current[keyOf(&entries[n])] = &entries[n]
	}
	work := cpugate.Begin(ctx)
	defer work.Done()
	for _, served := range cmp.Or(service, &Service{}).all {
		if err := work.Spend(instanceEffort); err != nil {
			return nil, err
		}
		one := candidate{entry: new(served.origin.Entry()), served: served}
		one.current = current[keyOf(one.entry)]
		delete(current, keyOf(one.entry))
		if one.current == nil && !e.mayShow(one.entry.Node.Node, one.entry.Service.Service) {
			continue
		}
		if unread != nil { // there is nothing to compare with
			one.current = one.entry
		}
		all = append(all, one)
	}
	for _, entry := range current {
		all = append(all, candidate{entry: entry, current: entry, absence: e.absenceReasons(entry.Node.Node, entry.Service.Service)})
	}
	return all, nil
}

// judge adds the candidates of a datacenter to the explanation.
func (e *explanation) judge(ctx context.Context, datacenter string, all []candidate, by selection) error {
	work := cpugate.Begin(ctx)
	defer work.Done()
	if err := work.Spend(len(all) * instanceEffort); err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.entry.Node.Node, b.entry.Node.Node), cmp.Compare(a.entry.Service.ID, b.entry.Service.ID))
	})
	g := by.group(slices.DeleteFunc(slices.Clone(all), func(c candidate) bool { return c.served == nil }))
	zone := e.zone(datacenter, e.subject.domain)
	selected, answered := map[*Instance]bool{}, map[*Instance]bool{}
	for _, i := range g.instances {
		if err := work.Spend(instanceEffort); err != nil {
			return err
		}
		alone := g // a sample that consists of this instance
		alone.instances = []*Instance{i}
		selected[i] = true
		answered[i] = len(e.lookup(dns.MaxMsgSize, false).instances(ctx, e.question, zone, alone, 0).answer) > 0
	}
	for _, c := range all {
		out := api.ExplainedInstance{
			Datacenter: datacenter, Node: c.entry.Node.Node, Service: c.entry.Service.Service, ServiceID: c.entry.Service.ID,
			Address: addressOf(c.entry), Port: c.entry.Service.Port, Included: answered[c.served],
			Reasons: slices.Concat(c.absence, by.reasons(c.entry), staleReasons(c, by)),
		}
		switch {
		case c.served == nil, out.Included:
		case !c.served.valid:
			out.Reasons = append(out.Reasons, addressReason(out.Address))
		case selected[c.served]:
			out.Reasons = append(out.Reasons, typeReason(c.served.Host, e.question.Qtype))
		}
		e.out.Instances = append(e.out.Instances, out)
	}
	e.noteLimits(ctx, zone, g)
	return nil
}

// staleReasons reports a version of DNS whose difference from the caller's matters.
func staleReasons(c candidate, by selection) []api.Reason {
	if c.current == nil {
		return []api.Reason{removedReason}
	}
	moved := addressOf(c.entry) != addressOf(c.current) || c.entry.Service.Port != c.current.Service.Port
	if moved || (len(by.reasons(c.entry)) == 0) != (len(by.reasons(c.current)) == 0) {
		return []api.Reason{changedReason}
	}
	return nil
}

// noteLimits builds the responses over TCP and UDP, and reports those that cannot hold all records of a group.
func (e *explanation) noteLimits(ctx context.Context, zone string, g group) {
	g.ordered = true // how many records fit depends on the sample
	answers := func(size int, udp bool) int {
		m := &dns.Msg{Question: []dns.Question{e.question}, Compress: !e.cfg.DisableCompression}
		e.cfg.fit(m, e.lookup(size, udp).instances(ctx, e.question, zone, g, 0), size, udp)
		return len(m.Answer)
	}
	unlimited := e.lookup(maxAnswers*dns.MinMsgSize, false)
	unlimited.Server = &Server{cfg: e.cfg}
	unlimited.cfg.ARecordLimit = 0
	all := len(unlimited.instances(ctx, e.question, zone, g, 0).answer)
	tcp := answers(dns.MaxMsgSize, false)
	udp := answers(dns.MinMsgSize, true)
	switch {
	case e.question.Qtype != dns.TypeSRV && !g.v4 && !g.v6 && len(g.instances) > 1:
		e.note(api.ReasonLimit, "all addresses are host names, so a response has the CNAME record of only one instance")
	case tcp < all:
		e.note(api.ReasonLimit, "dns_config.a_record_limit or the size of a message limits every response to %s", records(tcp))
	}
	if udp < tcp {
		e.note(api.ReasonLimit, "dns_config.udp_answer_limit or the size of 512 bytes limits a response over UDP without EDNS to %s", records(udp))
	}
}
