// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// untilGate sends a read to a gate without turns. It reports whether the read has queued there, and its allocations until then.
func (g *guarded) untilGate(target string) (queued bool, allocations uint64) {
	ctx, cancel := context.WithCancel(g.Context())
	defer cancel()
	closed := cpugate.New(0, func() {
		queued = true
		cancel()
	})
	r := httptest.NewRequestWithContext(closed.For(ctx, budget.Client{}), http.MethodGet, "http://localhost"+target, nil)
	r.Header.Set("X-Consul-Token", g.first)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	g.ServeHTTP(httptest.NewRecorder(), r)
	runtime.ReadMemStats(&after)
	return queued, after.Mallocs - before.Mallocs
}

// Every route, also a new one, either does no more work for large tables than for small ones, or does it in turns.
func TestReadsThatGrowPassTheGate(t *testing.T) {
	tier.Costly(t)
	const (
		rows            = 1100   // more than a route may visit without a turn
		freeAllocations = 10_000 // about one slice
	)
	var targets []string
	for _, route := range routes.All() {
		streams := slices.ContainsFunc([]string{"snapshot", "monitor", "stream", "pprof"}, func(s string) bool { return strings.Contains(route.Path, s) })
		if streams || !slices.Contains(route.Methods, http.MethodGet) {
			continue
		}
		rests := []string{""}
		if strings.HasSuffix(route.Path, "/") {
			rests = []string{"x", "any", "x/execute"}
		}
		for _, rest := range rests {
			for _, query := range []string{"", "?recurse", "?policy=none", "?filter=CreateIndex+==+0"} {
				targets = append(targets, route.Path+rest+query)
			}
		}
	}
	g := startGuarded(t, "deny")
	g.do("POST /v1/query", `{"Name": "x", "Service": {"Service": "x"}}`)
	small := map[string]uint64{}
	for _, target := range targets {
		_, small[target] = g.untilGate(target)
	}
	for i := range rows {
		g.do(fmt.Sprint("PUT /v1/kv/x/", i), "value")
		g.do("PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "n%d", "Address": "10.0.0.1"}`, i))
		g.do("PUT /v1/catalog/register", fmt.Sprintf(`{"Node": "x", "Address": "10.0.0.1", "Service": {"ID": "s%d", "Service": "x"},
			"Check": {"CheckID": "s%[1]d", "Name": "up", "ServiceID": "s%[1]d", "Status": "passing"}}`, i))
		g.do("PUT /v1/session/create", fmt.Sprintf(`{"Node": "n%d", "NodeChecks": []}`, i))
		g.do("PUT /v1/acl/policy", fmt.Sprintf(`{"Name": "p%d"}`, i))
		g.do("PUT /v1/acl/role", fmt.Sprintf(`{"Name": "r%d"}`, i))
		g.do("PUT /v1/acl/token", "{}")
		g.do("POST /v1/query", fmt.Sprintf(`{"Name": "q%d", "Service": {"Service": "x"}}`, i))
	}
	var gated []string
	for _, target := range targets {
		queued, allocations := g.untilGate(target)
		switch {
		case queued && allocations > freeAllocations:
			t.Errorf("%s makes %d allocations before its first turn", target, allocations)
		case queued:
			gated = append(gated, target)
		case allocations > small[target]+rows:
			t.Errorf("%s takes no turn, but makes %d allocations instead of %d", target, allocations, small[target])
		}
	}
	for _, target := range []string{"/v1/session/list", "/v1/acl/tokens", "/v1/kv/x?recurse", "/v1/health/state/any", "/v1/query/x/execute"} {
		if !slices.Contains(gated, target) {
			t.Errorf("%s takes no turn, so its table is too small", target)
		}
	}
}

// Lists of sessions are updated from their last versions, and must equal what each token may read of the sessions one by one.
func TestSessionListsFollowChanges(t *testing.T) {
	g, random := startGuarded(t, "deny"), rand.New(rand.NewPCG(3, 4))
	nodes := []string{"a", "b", "c"}
	tokens := []string{g.first, ""}
	for _, node := range nodes {
		g.do("PUT /v1/catalog/register", fmt.Sprintf(`{"Node": %q, "Address": "10.0.0.1"}`, node))
		tokens = append(tokens, g.token(node, fmt.Sprintf(`session %q { policy = "read" }`, node)))
	}
	decode := func(text string) (all []api.Session) {
		if err := json.Unmarshal([]byte(text), &all); err != nil {
			t.Fatal(text, err)
		}
		return all
	}
	var ids []string
	for round := range 60 {
		for range random.IntN(5) {
			var created struct{ ID string }
			_ = json.Unmarshal([]byte(g.do("PUT /v1/session/create", fmt.Sprintf(`{"Node": %q, "NodeChecks": []}`, nodes[random.IntN(3)]))), &created)
			ids = append(ids, created.ID)
		}
		slices.Sort(ids)
		for range min(random.IntN(4), len(ids)) {
			i := random.IntN(len(ids))
			g.do("PUT /v1/session/destroy/"+ids[i], "")
			ids = slices.Delete(ids, i, i+1)
		}
		token, node := tokens[random.IntN(len(tokens))], []string{"", "A", "b"}[random.IntN(3)]
		want, wantMark := []api.Session{}, false
		for _, id := range ids {
			if whole := decode(g.do("GET /v1/session/info/"+id, "")); node == "" || strings.EqualFold(whole[0].Node, node) {
				seen, hidden := g.readShared("/v1/session/info/"+id, token, false)
				want, wantMark = append(want, decode(seen)...), wantMark || hidden
			}
		}
		target := "/v1/session/list"
		if node != "" {
			target = "/v1/session/node/" + node
		}
		got, mark := g.readShared(target, token, round%2 == 0)
		if diff := cmp.Diff(want, decode(got)); diff != "" || mark != wantMark {
			t.Fatalf("round %d: %s is marked as filtered: %t (-want +got):\n%s", round, target, mark, diff)
		}
	}
}
