// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

const filteredHeader = "X-Consul-Results-Filtered-By-ACLs"

// readKeys sends GET /v1/kv/TARGET.
func (g *guarded) readKeys(target, token string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequestWithContext(g.Context(), http.MethodGet, "http://localhost/v1/kv/"+target, http.NoBody), httptest.NewRecorder()
	r.Header.Set("X-Consul-Token", token)
	g.ServeHTTP(w, r)
	return w
}

func elementsOf[T any](t testing.TB, w *httptest.ResponseRecorder) (all []T) {
	t.Helper()
	if w.Code == http.StatusNotFound {
		return nil
	}
	if err := json.Unmarshal(w.Body.Bytes(), &all); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%d %.200s: %v", w.Code, w.Body, err)
	}
	return all
}

func (g *guarded) write(cmds ...kv.Command) {
	g.Helper()
	for _, cmd := range cmds {
		if res, err := g.access.Apply(g.Context(), "default", cmd); err != nil || !res.OK {
			g.Fatal(res, err)
		}
	}
}

func putKey(key string, size int) kv.Command {
	return kv.Command{Op: kv.OpPut, Key: key, Value: make([]byte, size)}
}

// lagging is a follower whose own keys are always too old, so it streams each list from the leader.
type lagging struct{ *endpointtest.Memory }

func (lagging) Keyspace(context.Context, string, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return kv.Keyspace{}, contract.Meta{}, contract.ErrNotReady
}

// unshared returns a node with the same data that reads and filters every list separately.
func (g *guarded) unshared() *guarded {
	other := *g
	other.Handler = endpointtest.Handler(lagging{g.access.Memory}, wiring.Config{Access: g.access})
	return &other
}

// A keyWatch keeps a copy of a prefix up to date.
type keyWatch struct {
	prefix, token string
	since, scope  string
	keys          map[string]api.KVPair
}

func newKeyWatch(prefix, token string) *keyWatch {
	return &keyWatch{prefix: prefix, token: token, since: "0", keys: map[string]api.KVPair{}}
}

func (k *keyWatch) poll(g *guarded, parameters string) api.KVChanges {
	g.Helper()
	w := g.readKeys(k.prefix+"?recurse&since="+k.since+"&scope="+k.scope+parameters, k.token)
	changes := api.KVChanges{Changes: elementsOf[api.KVChange](g, w), Reset: api.ResetReason(w.Header().Get(api.ResetHeader))}
	changes.Apply(k.keys)
	k.since, k.scope = w.Header().Get("X-Consul-Index"), w.Header().Get(api.ScopeHeader)
	return changes
}

// readPages returns the elements of all pages.
func (g *guarded) readPages(target, token string, limit int) (all []json.RawMessage, pages int) {
	g.Helper()
	for after, more := "", true; more; pages++ {
		w := g.readKeys(fmt.Sprint(target, "&limit=", limit, "&after=", after), token)
		page := elementsOf[json.RawMessage](g, w)
		after, more = w.Header().Get(api.NextHeader), w.Header().Get(api.MoreHeader) == "true"
		if w.Code != http.StatusOK || len(page) > limit || len(page) == 0 && (more || pages > 0) {
			g.Fatalf("%s: page %d has status %d and %d elements; more: %v", target, pages, w.Code, len(page), more)
		}
		all = append(all, page...)
	}
	return all, pages
}

// TestListsEqualUnshared compares shared lists, pages and changes with lists that are filtered for each request. It fails if a
// cache key omits a parameter or the token's rules.
func TestListsEqualUnshared(t *testing.T) {
	for seed := range uint64(3) {
		if testing.Short() && seed != 1 {
			continue
		}
		r, g := rand.New(rand.NewPCG(seed, 0)), startGuarded(t, []string{"deny", "deny", "allow"}[seed])
		g = g.with(wiring.Config{Cache: memo.New(memo.Config{MaxBytes: []int{0, 100 << 10, 0}[seed]})})
		plain, pick := g.unshared(), randomCatalog{r}.pick
		name := func(least, most int) (s string) {
			for range least + r.IntN(most-least+1) {
				s += pick("a", "b", "b", ":")
			}
			return s
		}
		tokens := []string{g.first}
		for i := range 6 {
			var rules strings.Builder
			for _, key := range slices.Compact(slices.Sorted(slices.Values([]string{name(0, 1), name(1, 2), name(1, 3)}))) {
				fmt.Fprintf(&rules, "%s %q { policy = %q }\n", pick("key_prefix", "key_prefix", "key"), key, pick("read", "read", "deny"))
			}
			tokens = append(tokens, g.token(fmt.Sprint("p", i), rules.String()))
		}
		var watches []*keyWatch
		for range 20 {
			watches = append(watches, newKeyWatch(name(0, 1), pick(tokens...)))
		}
		for step := range 40 {
			for range 8 {
				g.write(putKey(name(1, 6), r.IntN(2)*r.IntN(1500)))
			}
			g.write(kv.Command{Op: kv.OpDelete, Key: name(1, 3)})
			if step%4 == 3 {
				g.write(kv.Command{Op: kv.OpDeleteTree, Key: name(1, 4)})
			}
			if step == 30 {
				g.write(randomCatalog{r}.restore(t)...)
			}
			prefix := name(0, 1)
			for range 8 {
				token, target := pick(tokens...), prefix+pick("?recurse", "?recurse", "?recurse", "?recurse&pretty", "?recurse&locked", "?keys", "?keys&separator=:", "?keys&separator=ab")
				got, want := g.readKeys(target, token), plain.readKeys(target, token)
				describe := func(w *httptest.ResponseRecorder) string {
					return fmt.Sprintln(w.Code, w.Header().Get("X-Consul-Index"), w.Header().Get(filteredHeader), w.Body)
				}
				if describe(got) != describe(want) {
					t.Fatalf("seed %d, step %d: %s\n got %.500s\nwant %.500s", seed, step, target, describe(got), describe(want))
				}
				pages, _ := g.readPages(target, token, 1+r.IntN(20))
				if whole := elementsOf[json.RawMessage](t, want); len(pages)+len(whole) > 0 && !reflect.DeepEqual(pages, whole) {
					t.Fatalf("seed %d, step %d: the pages of %s have %d elements, want %d, or others", seed, step, target, len(pages), len(whole))
				}
			}
			for range 6 {
				watch, want := watches[r.IntN(len(watches))], map[string]api.KVPair{}
				for _, c := range watch.poll(g, "").Changes {
					if c.Key != watch.prefix && g.readKeys(c.Key, watch.token).Code == http.StatusForbidden {
						t.Fatalf("seed %d, step %d: the changes reveal %q", seed, step, c.Key)
					}
				}
				for _, p := range elementsOf[api.KVPair](t, plain.readKeys(watch.prefix+"?recurse", watch.token)) {
					want[p.Key] = p
				}
				if !reflect.DeepEqual(watch.keys, want) {
					t.Fatalf("seed %d, step %d: the copy of %q (-want +got):\n%s", seed, step, watch.prefix, cmp.Diff(want, watch.keys))
				}
			}
		}
	}
}

// TestOneListPerChange wakes more blocking queries than a node could stream.
func TestOneListPerChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var builds counter
		g := startGuarded(t, "deny").with(wiring.Config{Cache: memo.New(memo.Config{Metrics: memo.Metrics{Builds: &builds}})})
		g.write(putKey("app/large", 60<<10), putKey("app/secret", 1))
		tokens := []string{g.first}
		for i := range 4 {
			rules := fmt.Sprintf(`key_prefix "app/" { policy = "read" } key "own%d" { policy = "write" }`, i)
			tokens = append(tokens, g.token(fmt.Sprint("p", i), rules+[]string{"", ` key "app/secret" { policy = "deny" }`}[i%2]))
		}
		target := "app/?recurse&index=" + g.readKeys("app/?recurse", g.first).Header().Get("X-Consul-Index")
		var wg sync.WaitGroup
		for i := range 300 {
			wg.Go(func() {
				w, restricted := g.readKeys(target, tokens[i%5]), i%5 == 2 || i%5 == 4
				if body := w.Body.String(); !strings.Contains(body, "app/new") || strings.Contains(body, "app/secret") == restricted {
					t.Errorf("watcher %d got status %d and the wrong keys", i, w.Code)
				}
			})
		}
		synctest.Wait()
		builds.Store(0)
		g.write(putKey("app/new", 1))
		if wg.Wait(); builds.Load() != 4 {
			t.Errorf("%d builds, want 4: a selection for each set of rules that hides a key, and two bodies", builds.Load())
		}
	})
}

func TestChangesBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGuarded(t, "deny")
		g.write(putKey("app/a", 1), putKey("app/b", 1))
		watch := newKeyWatch("app/", g.first)
		for _, tc := range []struct {
			name, scope string
			write       kv.Command
			changes     int
			waits       time.Duration
		}{
			{name: "first request", write: putKey("other", 1), changes: 3},
			{name: "another prefix", write: putKey("other", 1), waits: time.Minute},
			{name: "deletion", write: kv.Command{Op: kv.OpDelete, Key: "app/a"}, changes: 1, waits: time.Second},
			{name: "another scope", scope: "other", write: putKey("other", 1), changes: 2},
		} {
			var wg sync.WaitGroup
			wg.Go(func() {
				time.Sleep(time.Second)
				g.write(tc.write)
			})
			if tc.scope != "" {
				watch.scope = tc.scope
			}
			start := time.Now()
			got := watch.poll(g, "&wait=1m")
			if took := time.Since(start); len(got.Changes) != tc.changes || took < tc.waits || took > tc.waits+tc.waits/16 {
				t.Errorf("%s: got %+v after %v, want %d changes after %v", tc.name, got, took, tc.changes, tc.waits)
			}
			wg.Wait()
		}
	})
}

func TestChangesReset(t *testing.T) {
	const rules = `key_prefix "app/" { policy = "read" } key_prefix "app/hidden" { policy = "deny" } key_prefix "app/hidden/open" { policy = "read" }`
	deleteTree := func(prefix string) func(*guarded) {
		return func(g *guarded) { g.write(kv.Command{Op: kv.OpDeleteTree, Key: prefix}) }
	}
	for name, tc := range map[string]struct {
		change func(*guarded)
		reset  api.ResetReason
		keys   int
	}{
		"a hidden tree":                    {deleteTree("app/hidden/x"), "", 3},
		"a tree above the prefix":          {deleteTree("a"), "", 0},
		"a hidden tree with readable keys": {deleteTree("app/hidden/"), api.ResetHistory, 2},
		"a tree that splits a character":   {deleteTree("app/\xc3"), api.ResetHistory, 2},
		"all keys":                         {deleteTree(""), api.ResetHistory, 0},
		"fewer permissions": {func(g *guarded) {
			var p api.ACLPolicy
			if err := json.Unmarshal([]byte(g.do("GET /v1/acl/policy/name/app", "")), &p); err != nil {
				g.Fatal(err)
			}
			g.do("PUT /v1/acl/policy/"+p.ID, `{"Name": "app", "Rules": "key \"app/a\" { policy = \"read\" }"}`)
		}, api.ResetScope, 1},
		"too large to hold": {func(g *guarded) {
			for i := range 25 {
				g.write(putKey(fmt.Sprint("app/large", i), kv.MaxValueBytes))
			}
		}, api.ResetSize, 28},
	} {
		g := startGuarded(t, "deny")
		g.write(putKey("app/a", 1), putKey("app/é", 1), putKey("app/hidden/x", 1), putKey("app/hidden/open", 1))
		watch := newKeyWatch("app/", g.token("app", rules))
		watch.poll(g, "")
		tc.change(g)
		if got := watch.poll(g, ""); got.Reset != tc.reset || len(watch.keys) != tc.keys {
			t.Errorf("%s: reset %q and %d keys, want %q and %d", name, got.Reset, len(watch.keys), tc.reset, tc.keys)
		}
		if got := watch.poll(g, ""); got.Reset != "" || len(got.Changes) > 0 {
			t.Errorf("%s: the next response has reset %q and %d changes", name, got.Reset, len(got.Changes))
		}
	}
}

// separateKeys serves lists from a state machine that the test controls.
type separateKeys struct {
	*endpointtest.Memory
	machine *kv.StateMachine
}

func (b *separateKeys) Keyspace(context.Context, string, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return b.machine.Keyspace(), contract.Meta{}, nil
}

// A raft snapshot turns the deleted keys into a deleted prefix, so the token's rules no longer hide any change. The token must
// still not receive the response that was built before.
func TestChangesAreNotSharedAcrossASnapshot(t *testing.T) {
	g, m := startGuarded(t, "deny"), kv.New()
	token := g.token("app", `key_prefix "app/" { policy = "read" } key "app/secret" { policy = "deny" }`)
	apply := func(cmds ...kv.Command) {
		if _, err := m.Apply(kv.AppendBatch(nil, cmds...)); err != nil {
			t.Fatal(err)
		}
	}
	apply(kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, putKey("app", 1), putKey("app/secret", 1))
	target := fmt.Sprint("app/?recurse&since=", m.Index())
	apply(kv.Command{Op: kv.OpDelete, Key: "app"}, kv.Command{Op: kv.OpDelete, Key: "app/secret"}, putKey("app/large", 8<<10))

	server := *g
	server.Handler = endpointtest.Handler(&separateKeys{g.access.Memory, m}, wiring.Config{Access: g.access, Cache: memo.New(memo.Config{})})
	if body := server.readKeys(target, g.first).Body.String(); !strings.Contains(body, "app/secret") {
		t.Fatalf("the changes lack the deleted key: %.200s", body)
	}
	var snapshot bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if err := m.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	if body := server.readKeys(target, token).Body.String(); strings.Contains(body, "app/secret") || !strings.Contains(body, "app/large") {
		t.Errorf("the restricted token got %.200s", body)
	}
}

func TestPages(t *testing.T) {
	g := startGuarded(t, "deny")
	for i := range 7 {
		g.write(putKey(fmt.Sprint("large/", i), kv.MaxValueBytes))
	}
	if all, pages := g.readPages("large/?recurse", g.first, 100); len(all) != 7 || pages != 2 {
		t.Errorf("%d large values in %d pages, want 7 in 2", len(all), pages)
	}
	for _, key := range []string{"p/a b&c", "p/d/1", "p/d/2", "p/secret", "p/\xff", "p/\xff\xff"} {
		g.write(putKey(key, 0))
	}
	token := g.token("p", `key_prefix "p/" { policy = "read" } key "p/secret" { policy = "deny" }`)
	for query, want := range map[string]struct {
		names int
		next  string
	}{
		"limit=1":                          {1, "p/a b&c"},
		"limit=3":                          {3, "p/d/2"},
		"limit=4":                          {4, "p/\xff"},
		"limit=5":                          {5, ""},
		"limit=99999999999":                {5, ""},
		"after=a":                          {5, ""},
		"after=q":                          {0, ""},
		"after=p/%ff":                      {1, ""},
		"separator=/&limit=1&after=p/b":    {1, "p/d/"},
		"separator=/&limit=1&after=p/d/1":  {1, "p/\xff"},
		"separator=%ff&limit=1&after=p/se": {1, ""},
	} {
		w := g.readKeys("p/?keys&"+query, token)
		h, names := w.Header(), elementsOf[string](t, w)
		if w.Code != http.StatusOK || len(names) != want.names || h.Get(api.NextHeader) != url.QueryEscape(want.next) ||
			h.Get(api.MoreHeader) != fmt.Sprint(want.next != "") || h.Get(filteredHeader) != "true" {
			t.Errorf("%s: %d %q %v, want %+v", query, w.Code, names, h, want)
		}
	}
}

func TestInvalidListParameters(t *testing.T) {
	g := startGuarded(t, "deny")
	g.write(putKey("a", 1))
	for _, query := range []string{
		"since=1", "keys&since=1", "recurse&since", "recurse&since=-1", "recurse&since=1&limit=1", "recurse&since=1&after=a", "recurse&since=1&locked",
		"recurse&since=1&wait=soon", "recurse&limit=0", "keys&limit=-1", "keys&limit=ten", "keys&limit=99999999999999999999",
	} {
		g.expect("GET /v1/kv/a?"+query, g.first, "", http.StatusBadRequest, "")
	}
	for _, query := range []string{"limit=1", "after=b", "since=1"} {
		g.expect("DELETE /v1/kv/a?recurse&"+query, g.first, "", http.StatusBadRequest, "")
	}
	g.do("GET /v1/kv/a", "")
	g.write(kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.KeyListPolicy: new("true")}})
	reader := g.token("reader", `key_prefix "" { policy = "read" }`)
	for _, query := range []string{"recurse", "recurse&since=0", "keys&limit=1"} {
		g.expect("GET /v1/kv/a?"+query, reader, "", http.StatusForbidden, "")
	}
}
