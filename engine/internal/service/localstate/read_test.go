// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// TestLookupsAndRevisionsFollowChanges makes random changes, of which many are refused. After each, it compares the lookups with
// the whole lists, and requires a new revision for a list that has changed.
func TestLookupsAndRevisionsFollowChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemory(t)
		a := open(t, "", c, nil)
		defer func() { must(t, a.Close(t.Context())) }()
		r := rand.New(rand.NewPCG(1, 2))
		pick := func(all ...string) string { return all[r.IntN(len(all))] }
		ttl := servicedef.Duration(time.Minute)
		for step := range 1000 {
			services, checks, revisions := a.Services(nil), a.Checks(nil), a.Revisions()
			id, check := pick("a", "A", "b", "c"), pick("x", "X", "y", "z")
			s := api.NodeService{ID: id, Service: pick("web", "db"), Tags: []string{pick("1", "2")}, EnableTagOverride: id == "b"}
			switch r.IntN(10) {
			case 0, 1:
				_ = a.AddService(t.Context(), servicedef.Service{NodeService: s, Checks: []servicedef.Check{{CheckID: check, TTL: ttl}}}, r.IntN(2) == 0, nil)
			case 2:
				_ = a.AddCheck(t.Context(), servicedef.Check{Name: check, ServiceID: pick("", id), TTL: ttl}, nil)
			case 3:
				_ = a.RemoveService(t.Context(), id, nil)
			case 4:
				_ = a.RemoveCheck(t.Context(), check, nil)
			case 5, 6:
				_ = a.Update(t.Context(), check, pick("passing", "warning"), pick("1", "2"), nil)
			case 7:
				_ = a.Maintain(t.Context(), pick("", id), r.IntN(2) == 0, "", nil)
			case 8:
				_ = c.Register(t.Context(), api.CatalogRegistration{Node: "n", SkipNodeUpdate: true, Service: &s}, "")
			case 9:
				time.Sleep(compareEvery)
			}
			synctest.Wait()
			now := a.Revisions()
			if now.Services == revisions.Services && !reflect.DeepEqual(services, a.Services(nil)) {
				t.Fatalf("step %d: the services have changed without their revision", step)
			}
			if now.Checks == revisions.Checks && !reflect.DeepEqual(checks, a.Checks(nil)) {
				t.Fatalf("step %d: the checks have changed without their revision", step)
			}
			for _, name := range []string{"web", "db"} {
				if got, want := fmt.Sprint(a.InstancesNamed(name)), fmt.Sprint(scanInstances(a, name)); got != want {
					t.Fatalf("step %d: got %s, want %s", step, got, want)
				}
			}
		}
	})
}

func TestRevisionsOfALaterAgentAreHigher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := servicedef.Service{
			NodeService: api.NodeService{Service: "web"},
			Checks:      []servicedef.Check{{TTL: servicedef.Duration(10 * time.Second)}},
		}
		var last Revisions
		for range 2 {
			a := open(t, "", newMemory(t), nil)
			must(t, a.AddService(t.Context(), web, false, nil))
			now := a.Revisions()
			if now.Services <= last.Services || now.Checks <= last.Checks {
				t.Errorf("%+v follows %+v", now, last)
			}
			last = now
			must(t, a.Close(t.Context()))
		}
	})
}

func scanInstances(a *Agent, name string) (all []Instance) {
	services, checks := a.Services(func(service string) bool { return service == name }), a.Checks(nil)
	for _, id := range slices.Sorted(maps.Keys(services)) {
		one := Instance{Service: services[id]}
		for _, check := range slices.Sorted(maps.Keys(checks)) {
			if owner := checks[check].ServiceID; owner == "" || owner == id {
				one.Checks = append(one.Checks, checks[check])
			}
		}
		all = append(all, one)
	}
	return all
}
