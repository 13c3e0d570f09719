// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// sometimesConsul returns a client whose server, like Consul, ignores the parameters of pages and changes while old is set.
func sometimesConsul(t *testing.T, old *atomic.Bool) *api.Client {
	t.Helper()
	b := endpointtest.NewMemory()
	_, err := b.Apply(t.Context(), "default", kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()})
	must(t, err)
	h := endpointtest.Handler(b, wiring.Config{})
	return inMemory(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if q := r.URL.Query(); old.Load() {
			for _, name := range []string{"since", "scope", "limit", "after"} {
				q.Del(name)
			}
			r.URL.RawQuery = q.Encode()
		}
		h.ServeHTTP(w, r)
	}))
}

func TestChangesWithMixedVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var old atomic.Bool
		c, ctx := sometimesConsul(t, &old), t.Context()
		keys, at := map[string]api.KVPair{}, api.Position{}
		for i, step := range []struct {
			old         bool
			put, delete string
			reset       api.ResetReason
			want        []string
		}{
			{put: "p/a", reset: api.ResetInitial, want: []string{"p/a"}},
			{put: "p/b", want: []string{"p/a", "p/b"}},
			{old: true, delete: "p/a", reset: api.ResetUnsupported, want: []string{"p/b"}},
			{old: true, reset: api.ResetUnsupported, want: []string{"p/b"}},
			{old: true, delete: "p/b", reset: api.ResetUnsupported}, // the status is 404
			{put: "p/c", reset: api.ResetScope, want: []string{"p/c"}},
			{want: []string{"p/c"}},
			{delete: "p/c"},
		} {
			old.Store(step.old)
			if step.put != "" {
				must(t, c.Put(ctx, step.put, nil, api.Write{}))
			} else if step.delete != "" {
				must(t, c.Delete(ctx, step.delete, api.Write{}))
			}
			start := time.Now()
			changes, _, err := c.Changes(ctx, "p/", at, api.Read{Wait: 10 * time.Second})
			must(t, err)
			changes.Apply(keys)
			at = changes.Next
			got, waited := slices.Sorted(maps.Keys(keys)), time.Since(start) > 0
			if changes.Reset != step.reset || !slices.Equal(got, step.want) || waited != (step.put+step.delete == "") {
				t.Errorf("step %d: reset %q and keys %q, want %q and %q; waited: %v", i, changes.Reset, got, step.reset, step.want, waited)
			}
		}
	})
}

func TestPagesOfAServerThatIgnoresThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var old atomic.Bool
		c, want := sometimesConsul(t, &old), []string{"p/a", "p/b &+%", "p/c", "p/d", "p/e"}
		for _, key := range want {
			must(t, c.Put(t.Context(), key, nil, api.Write{}))
		}
		for firstOld := range 4 {
			var got []string
			for i, page, more := 0, (api.Page{Limit: 2}), true; more; i++ {
				old.Store(i >= firstOld)
				pairs, m, err := c.ListPage(t.Context(), "p/", page, api.Read{})
				if must(t, err); m.Unpaged != old.Load() {
					t.Errorf("page %d: Unpaged is %v", i, m.Unpaged)
				}
				for _, p := range pairs {
					got = append(got, p.Key)
				}
				page, more = m.Next, m.More
			}
			if !slices.Equal(got, want) {
				t.Errorf("without pages from page %d on: got %q", firstOld, got)
			}
		}
	})
}
