// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

func webWithTTL() servicedef.Service {
	return servicedef.Service{
		NodeService: api.NodeService{Service: "web", Tags: []string{"v1"}},
		Checks:      []servicedef.Check{{TTL: servicedef.Duration(10 * time.Second), Status: api.HealthPassing}},
	}
}

func countWrites(c *memory) *atomic.Int32 {
	var writes atomic.Int32
	c.fail.Store(new(func(*api.CatalogRegistration) error {
		writes.Add(1)
		return nil
	}))
	return &writes
}

func TestUnchangedRegistrationRenewsWithoutWriting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := open(t, t.TempDir()+"/services", c, nil)
		defer func() { must(t, a.Close(t.Context())) }()
		must(t, a.AddService(t.Context(), webWithTTL(), false, nil))
		writes := countWrites(c)
		for range 3 {
			synctest.Sleep(9 * time.Second)
			must(t, a.AddService(t.Context(), webWithTTL(), true, nil))
		}
		want(t, c, "after three TTLs", "web service:web=passing")
		if writes.Load() != 0 {
			t.Errorf("the catalog received %d writes", writes.Load())
		}
		time.Sleep(11 * time.Second)
		must(t, a.AddService(t.Context(), webWithTTL(), true, nil))
		want(t, c, "registered again after the TTL", "web service:web=critical")
	})
}

func TestOtherRegistrationsAreWritten(t *testing.T) {
	same := func(*servicedef.Service) {}
	for name, tc := range map[string]struct {
		before, after func(*servicedef.Service)
		by            *Caller
	}{
		"tags":          {before: same, after: func(s *servicedef.Service) { s.Tags = nil }},
		"TTL":           {before: same, after: func(s *servicedef.Service) { s.Checks[0].TTL++ }},
		"a check fewer": {before: same, after: func(s *servicedef.Service) { s.Checks = nil }},
		"token":         {before: same, after: same, by: &Caller{Token: "other"}},
		"tags that the catalog may override": {
			before: func(s *servicedef.Service) { s.EnableTagOverride = true },
			after:  func(s *servicedef.Service) { s.EnableTagOverride = true },
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newMemory(t)
			a := open(t, t.TempDir()+"/services", c, nil)
			defer func() { must(t, a.Close(t.Context())) }()
			before, after := webWithTTL(), webWithTTL()
			tc.before(&before)
			tc.after(&after)
			must(t, a.AddService(t.Context(), before, true, nil))
			synctest.Wait()
			writes := countWrites(c)
			must(t, a.AddService(t.Context(), after, true, tc.by))
			if writes.Load() == 0 {
				t.Errorf("%s: the catalog received no write", name)
			}
		})
	}
}

// A node that has just started does not know what the catalog has.
func TestUnchangedRegistrationWaitsForTheFirstComparison(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir() + "/services"
		a := open(t, dir, newMemory(t), nil)
		must(t, a.AddService(t.Context(), webWithTTL(), false, nil), a.Close(t.Context()))
		empty := newMemory(t)
		empty.fail.Store(new(func(*api.CatalogRegistration) error {
			time.Sleep(time.Second)
			return nil
		}))
		a = open(t, dir, empty, nil)
		defer func() { must(t, a.Close(t.Context())) }()
		must(t, a.AddService(t.Context(), webWithTTL(), false, nil))
		if got := empty.String(); got != "web service:web=passing" {
			t.Errorf("the registration returned while the catalog had %q", got)
		}
	})
}
