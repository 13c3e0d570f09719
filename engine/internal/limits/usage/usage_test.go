// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package usage

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

func TestReport(t *testing.T) {
	ledger := budget.New(budget.Cost{Bytes: 1000, Descriptors: 100}, nil)
	watch, err := ledger.Hold(budget.Token("accessor").At(budget.Remote("192.0.2.1:1")), budget.Watch, budget.Cost{Bytes: 300, Descriptors: 1}, nil)
	if err != nil {
		t.Fatal(err)
	}
	watch.CountRequest()
	sizes := []api.PrefixUsage{
		{Prefix: "team/", DataBytes: 900}, {Prefix: "team/a/", DataBytes: 100, QuotaBytes: 1000},
		{Prefix: "secret/", DataBytes: 50}, {Prefix: "secret/a/", DataBytes: 20, QuotaBytes: 1000},
	}
	m := New(ledger)
	p := m.Prefixes()
	p.SetQuotas(sizes)
	h := p.Handler("/v1/kv/", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			(&budget.Refusal{}).Respond(w)
		}
	}))
	for _, line := range []string{"GET /v1/kv/team/x", "PUT /v1/kv/team/a/x", "GET /v1/kv/secret/x", "GET /v1/kv/x", "GET /v1/status/leader"} {
		method, path, _ := strings.Cut(line, " ")
		h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), method, path, http.NoBody))
	}
	p.Transaction([]string{"team/x", "team/y", "team/a/x"}, true)
	p.Watch("team/x")()
	defer p.Watch("team/a/")()

	want := api.NodeUsage{
		Memory: api.BudgetUsage{Used: 300, Limit: 1000}, Descriptors: api.BudgetUsage{Used: 1, Limit: 100},
		Clients: []api.ClientUsage{{Kind: api.ClientToken, Name: "accessor", MemoryBytes: 300, Descriptors: 1, Activity: api.Activity{Requests: 1, Watches: 1}}},
		Hosts:   []api.HostUsage{{Accessor: "accessor", Address: "192.0.2.1", MemoryBytes: 300, Descriptors: 1, Activity: api.Activity{Requests: 1, Watches: 1}}},
		Prefixes: []api.PrefixUsage{
			{Prefix: "team/a/", DataBytes: 100, QuotaBytes: 1000, Activity: api.Activity{Requests: 2, Watches: 1, Refusals: 2}},
			{Prefix: "team/", DataBytes: 900, Activity: api.Activity{Requests: 2, Refusals: 1}},
		},
		OtherPrefixes: &api.PrefixUsage{DataBytes: 50, Activity: api.Activity{Requests: 2}},
	}
	visible := func(prefix string) bool { return !strings.HasPrefix(prefix, "secret/") }
	if diff := cmp.Diff(want, m.Report(2, sizes, visible)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}

	p.SetQuotas(nil)
	p.Refused("team/a/x")
	if tracked, _ := p.snapshot(); tracked["team/"].Refusals != 2 || tracked["team/a/"] != (api.Activity{}) {
		t.Errorf("after the quotas were removed: %v", tracked)
	}
}

// Without sweep, the busy prefix finds the table full and is never tracked.
func TestInventedPrefixes(t *testing.T) {
	p := newPrefixes()
	var ends []func()
	sent := uint64(0)
	request := func(key string) { p.Transaction([]string{key}, false); sent++ }
	for round := range 4 {
		for i := range 2 * maxTracked {
			key := fmt.Sprintf("%d-%d/k", round, i)
			request(key)
			ends = append(ends, p.Watch(key))
			if round > 0 && i%10 == 0 {
				request("busy/k")
			}
		}
		request(strings.Repeat("x", maxSegment) + "/k")
		if tracked, _ := p.snapshot(); len(tracked) > maxTracked {
			t.Fatalf("%d prefixes are tracked", len(tracked))
		}
		p.sweep()
	}
	for _, end := range ends {
		end()
	}
	tracked, sum := p.snapshot()
	for _, a := range tracked {
		sum.Requests, sum.Watches = sum.Requests+a.Requests, sum.Watches|a.Watches
	}
	if tracked["busy/"].Requests != 3*(2*maxTracked/10+1) || sum != (api.Activity{Requests: sent}) {
		t.Errorf("the busy prefix has %+v; all have %+v after %d requests", tracked["busy/"], sum, sent)
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	p := newPrefixes()
	p.SetQuotas([]api.PrefixUsage{{Prefix: "team/a/", QuotaBytes: 1}})
	h := p.Handler("/v1/kv/", http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/kv/team/b/key", http.NoBody)
	if n := testing.AllocsPerRun(100, func() { h.ServeHTTP(w, r) }); n > 0 {
		t.Errorf("%v allocations per request", n)
	}
}

func TestProblem(t *testing.T) {
	client := budget.Token("accessor")
	for _, c := range []struct {
		name    string
		held    int64
		refused bool
		seconds int
		problem bool
	}{
		{"below the threshold", 890, false, window, false},
		{"a burst", 900, true, sustained - 1, false},
		{"sustained pressure", 900, false, sustained, true},
		{"sustained refusals", 1, true, sustained, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			ledger, metrics := budget.New(budget.Cost{Bytes: 1000}, nil), telemetry.New()
			m := New(ledger)
			holding, err := ledger.Hold(client, budget.Watch, budget.Cost{Bytes: c.held}, nil)
			if err != nil {
				t.Fatal(err)
			}
			for range c.seconds {
				if c.refused {
					_ = ledger.Record(client, &budget.Refusal{Severity: budget.Crowding})
				}
				_ = ledger.Record(client, &budget.Refusal{Severity: budget.Policy}) // never a problem
				m.Observe(metrics)
			}
			if p := m.Problem(); (p != nil) != c.problem || p != nil && strings.Contains(p.String(), client.Name()) {
				t.Errorf("the problem is %v", p)
			}
			holding.Release()
			for range window - sustained + 1 {
				m.Observe(metrics)
			}
			if p := m.Problem(); p != nil {
				t.Errorf("after the load, the problem is %v", p)
			}
		})
	}
}
