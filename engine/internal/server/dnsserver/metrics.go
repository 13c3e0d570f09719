// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// An outcome is the label of the metric dns.queries. The set is fixed, so clients cannot create series.
type outcome int

const (
	outcomeAnswered outcome = iota
	outcomeEmpty
	outcomeNoName
	outcomeFailed
	outcomeRefused
	outcomeInvalid
	outcomeDropped
)

var outcomeNames = [...]string{
	outcomeAnswered: "answered", outcomeEmpty: "empty", outcomeNoName: "nxdomain", outcomeFailed: "servfail",
	outcomeRefused: "refused", outcomeInvalid: "invalid", outcomeDropped: "dropped",
}

func outcomeOf(m *dns.Msg) outcome {
	switch m.Rcode {
	case dns.RcodeSuccess:
		if len(m.Answer) == 0 {
			return outcomeEmpty
		}
		return outcomeAnswered
	case dns.RcodeNameError:
		return outcomeNoName
	case dns.RcodeServerFailure:
		return outcomeFailed
	case dns.RcodeRefused:
		return outcomeRefused
	}
	return outcomeInvalid
}

// counters count queries by their outcome.
type counters [len(outcomeNames)]*telemetry.Series

func newCounters(metrics *telemetry.Sink) (c counters) {
	if metrics == nil {
		metrics = telemetry.New()
	}
	for o, name := range outcomeNames {
		c[o] = metrics.Counter("dns.queries", telemetry.Label{Name: "result", Value: name})
	}
	return c
}

// consulTimer starts Consul's sample for a query. Queries for the recursors have none.
func (s *Server) consulTimer(query *dns.Msg) telemetry.Timer {
	if !s.cfg.Metrics.FollowsConsul() || len(query.Question) == 0 {
		return telemetry.Timer{}
	}
	name := query.Question[0].Name
	node := telemetry.Label{Name: "node", Value: s.cfg.Node}
	for _, domain := range s.domains {
		if dns.IsSubDomain(domain, name) {
			return s.cfg.Metrics.ConsulTimer("dns.domain_query", node)
		}
	}
	if dns.IsSubDomain("arpa.", name) {
		return s.cfg.Metrics.ConsulTimer("dns.ptr_query", node)
	}
	return telemetry.Timer{}
}
