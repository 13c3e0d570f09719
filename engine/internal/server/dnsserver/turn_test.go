// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

func manyInstances() (instances catalog) {
	for i := range 10 * freeRecords {
		instances = append(instances, entry(fmt.Sprint("n", i), fmt.Sprint("10.0.0.", i+1), api.NodeService{ID: "web", Service: "web"}))
	}
	return instances
}

// The test fails without lookup.mayGrow.
func TestLargeResponsesAreNotBuiltWithoutATurn(t *testing.T) {
	instances := manyInstances()
	for _, name := range []string{"web.service.consul. A", "web.service.consul. SRV"} {
		for width, want := range map[int]int{0: freeRecords, 1: len(instances)} {
			synctest.Test(t, func(t *testing.T) {
				s := newServer(Config{Datacenter: "dc1", Source: instances, Logger: hclog.NewNullLogger(), Gate: cpugate.New(width, nil)})
				own := &turn{ctx: t.Context(), server: s}
				defer own.end()
				m := s.respond(withTurn(t.Context(), own), question(name), sender("tcp"))
				if len(m.Answer) != want || own.dropped != (width == 0) {
					t.Errorf("%s with %d turns: built %d answers, want %d; dropped: %t", name, width, len(m.Answer), want, own.dropped)
				}
			})
		}
	}
}

// A recursor can use up the time of a lookup. The records that need none must still be sent.
func TestExpiredLookupIsNotDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(Config{Datacenter: "dc1", Source: manyInstances(), Logger: hclog.NewNullLogger(), Gate: cpugate.New(1, nil)})
		own := &turn{ctx: t.Context(), server: s}
		defer own.end()
		expired, cancel := context.WithTimeout(withTurn(t.Context(), own), 0)
		defer cancel()
		m := s.respond(expired, question("web.service.consul. SRV"), sender("tcp"))
		if want := len(manyInstances()); len(m.Answer) != want || own.dropped {
			t.Errorf("built %d answers, want %d; dropped: %t", len(m.Answer), want, own.dropped)
		}
	})
}
