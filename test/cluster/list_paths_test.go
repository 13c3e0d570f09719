// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// A listModel is random keys with the rules of appToken. It lists them without any code of the product.
type listModel struct {
	random *rand.Rand
	keys   []string          // sorted
	rules  map[string]string // the policy of each key prefix
}

// A listResult is what all read paths must agree on.
type listResult struct {
	Names    []string
	Filtered bool
}

func newListModel(seed uint64) *listModel {
	m := &listModel{random: rand.New(rand.NewPCG(seed, 0)), rules: map[string]string{"k": "read"}}
	keys := map[string]bool{}
	for range 120 {
		keys[m.name(0, 6)] = true
	}
	m.keys = slices.Sorted(maps.Keys(keys))
	for range 6 {
		m.rules[m.name(1, 3)] = m.pick("read", "deny", "deny")
	}
	// Rules with long prefixes put readable keys in denied folders, and the reverse.
	for range 20 {
		m.rules[m.pick(m.keys...)] = m.pick("read", "deny")
	}
	return m
}

func (m *listModel) pick(choices ...string) string { return choices[m.random.IntN(len(choices))] }

// name draws from a small alphabet, so that keys, rules, prefixes and separators overlap.
func (m *listModel) name(least, most int) string {
	name := "k"
	for range least + m.random.IntN(most-least+1) {
		name += m.pick("a", "b", ":")
	}
	return name
}

func (m *listModel) policy() string {
	var text strings.Builder
	for prefix, policy := range m.rules {
		fmt.Fprintf(&text, "key_prefix %q { policy = %q }\n", prefix, policy)
	}
	return text.String()
}

// readable applies the rule with the longest prefix.
func (m *listModel) readable(key string) bool {
	for m.rules[key] == "" {
		key = key[:len(key)-1]
	}
	return m.rules[key] == "read"
}

// query returns the path of a random list, and its result.
func (m *listModel) query() (path string, want listResult) {
	prefix := m.name(0, 2)
	token := m.pick("root", appToken, appToken)
	form := m.pick("keys", "keys", "keys", "recurse")
	separator := m.pick("", ":", ":", "a", "ab", "::")
	names := map[string]bool{}
	for _, key := range m.keys {
		rest, matches := strings.CutPrefix(key, prefix)
		switch {
		case !matches:
		case token != "root" && !m.readable(key):
			want.Filtered = true
		case form == "keys" && separator != "":
			names[prefix+strings.SplitAfter(rest, separator)[0]] = true
		default:
			names[key] = true
		}
	}
	want.Names = slices.Sorted(maps.Keys(names))
	return fmt.Sprintf("/v1/kv/%s?%s&separator=%s&token=%s", prefix, form, separator, token), want
}

func listResultOf(t *testing.T, r reading) listResult {
	t.Helper()
	result := listResult{Filtered: r.header.Get("X-Consul-Results-Filtered-By-ACLs") == "true"}
	if r.status == http.StatusNotFound {
		return result
	}
	var elements []any
	if err := json.Unmarshal([]byte(r.body), &elements); err != nil {
		t.Fatalf("%+v: %v", r, err)
	}
	for _, element := range elements {
		if entry, ok := element.(map[string]any); ok {
			element = entry["Key"]
		}
		result.Names = append(result.Names, element.(string))
	}
	return result
}

// namesOfPages reads a list in pages. It fails if they repeat a name, because they might then never end.
func namesOfPages(t *testing.T, c *Cluster, at *node.Node, path string) (names []string) {
	t.Helper()
	after := ""
	for {
		r := c.read(at, path+"&after="+after)
		page := listResultOf(t, r).Names
		if len(page) > 0 && slices.Contains(names, page[0]) {
			t.Fatalf("the pages of %s repeat %q", path, page[0])
		}
		names = append(names, page...)
		if r.header.Get(api.MoreHeader) != "true" {
			return names
		}
		after = r.header.Get(api.NextHeader)
	}
}

// Every path that lists keys returns what the model does. The test fails if a view repeats a folder, and if the
// leader applies the separator before a streamed list is filtered.
func TestListPathsAgree(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	seeds := uint64(8)
	if !tier.Has(tier.Long) {
		seeds = 2
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) { compareListPaths(t, newListModel(seed)) })
		})
	}
}

func compareListPaths(t *testing.T, m *listModel) {
	c := New(t, Options{Configure: withACLBlock(node.ACLConfig{InitialManagementToken: "root"})})
	leader := c.Leader("default")
	c.createAppToken(c.Node(leader), m.policy())
	for _, key := range m.keys {
		c.Put(leader, key, "v")
	}
	web := c.client("web", leader)
	c.awaitView(web, "/v1/kv/k?keys&index=1&token="+appToken, "")
	queries := map[string]listResult{}
	compare := func(source, path string, r reading) {
		t.Helper()
		if diff := cmp.Diff(queries[path], listResultOf(t, r)); diff != "" {
			t.Errorf("%s from %s (-want +got):\n%s", path, source, diff)
		}
	}
	for range 60 {
		path, want := m.query()
		queries[path] = want
		compare("the leader's keys", path, c.read(c.Node(leader), path))
		compare("a client node's view", path, c.awaitView(web, path+"&index=1&wait=1ms", ""))
		paged := fmt.Sprint(path, "&limit=", 1+m.random.IntN(9))
		if diff := cmp.Diff(want.Names, namesOfPages(t, c, c.Node(leader), paged)); diff != "" {
			t.Errorf("the pages of %s (-want +got):\n%s", paged, diff)
		}
	}

	// A follower that lags streams the leader's scan through its own filter.
	follower := c.Follower("default")
	c.awaitResponse(c.Node(follower), "/v1/kv/"+m.keys[len(m.keys)-1]+"?stale&raw&token=root", "v")
	c.Data(follower).Freeze()
	defer c.Thaw()
	c.Put(leader, "unlisted", "v")
	for path := range queries {
		compare("a stream", path, c.read(c.Node(follower), path))
	}
	c.expectResponse(c.Node(follower), "GET /v1/kv/unlisted?stale&token=root", "", http.StatusNotFound, "")
}
