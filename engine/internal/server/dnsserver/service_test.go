// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/miekg/dns"
)

// keptService is a Source that returns the same Service for every name.
type keptService struct {
	catalog

	service *Service
}

func (k keptService) Catalog(context.Context, string, Freshness) (Catalog, error) { return k, nil }
func (k keptService) Service(context.Context, string) (*Service, error)           { return k.service, nil }

func serverOfMany(instances int) *Server {
	return newServer(Config{Datacenter: "dc1", Source: keptService{service: NewService(many(instances))}, Logger: hclog.NewNullLogger()})
}

func sampledQueries() map[string]*dns.Msg {
	all := map[string]*dns.Msg{"unknown tag": question("none.many.service.consul. A")}
	for _, qtype := range []string{"A", "AAAA", "SRV"} {
		all[qtype] = question("many.service.consul. " + qtype)
		all[qtype+" with EDNS"] = question("many.service.consul. "+qtype).SetEdns0(1232, false)
	}
	return all
}

// The cost of a response does not grow with the number of instances. The test fails if lookup.enough returns maxAnswers.
func TestResponseDoesNotCostTheService(t *testing.T) {
	small, large := serverOfMany(100), serverOfMany(2000)
	for name, query := range sampledQueries() {
		allocations := func(s *Server) float64 {
			return testing.AllocsPerRun(5, func() { s.respond(t.Context(), query, sender("udp")) })
		}
		if few, many := allocations(small), allocations(large); many > 1.5*few {
			t.Errorf("%s: %v allocations with 100 instances, and %v with 2,000", name, few, many)
		}
	}
}

func TestSampleIsUniform(t *testing.T) {
	const rounds, orders = 24_000, 24
	g := NewService(many(4)).served(false).all
	counts := map[[4]*Instance]int{}
	for range rounds {
		counts[[4]*Instance(slices.Collect(g.sample()))]++
	}
	if len(counts) != orders {
		t.Errorf("%d different orders, want %d", len(counts), orders)
	}
	for _, n := range counts {
		if n < 750 || n > 1250 { // eight standard deviations
			t.Errorf("an order occurs %d times, want about %d", n, rounds/orders)
		}
	}
}

func BenchmarkService(b *testing.B) {
	for _, instances := range []int{5, 1000} {
		s := serverOfMany(instances)
		for name, query := range sampledQueries() {
			b.Run(fmt.Sprint(instances, "/", name), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					s.respond(b.Context(), query, sender("udp"))
				}
			})
		}
	}
}
