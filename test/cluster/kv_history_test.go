// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// kvHistory returns the status of a server's history of the partition in a store.
func (c *Cluster) kvHistory(name string, store int) *api.KVHistoryStatus {
	return c.Node(name).Stores().Stores[store].Partitions[0].KVHistory
}

func (c *Cluster) awaitKVHistory() {
	c.tb.Helper()
	Eventually(c.tb, "the history of keys", func() error {
		for _, name := range c.names {
			for store := range c.opts.Stores {
				if c.kvHistory(name, store) == nil {
					return fmt.Errorf("%s has none in store %d", name, store)
				}
			}
		}
		return nil
	})
}

func keysAt(prefix string, at time.Time) api.KVRestorePoint {
	return api.KVRestorePoint{KVKeys: api.KVKeys{Key: prefix, Recurse: true}, At: at}
}

// restoreKeys applies the current diff of a point.
func restoreKeys(tb testing.TB, client *api.Client, p api.KVRestorePoint) (api.KVRestored, error) {
	diff, err := client.DiffKeys(tb.Context(), p, api.Page{Limit: 20})
	if err != nil {
		return api.KVRestored{}, err
	}
	p.At = diff.At
	return client.RestoreKeys(tb.Context(), p, diff.Index)
}

func valuesOf(tb testing.TB, client *api.Client, prefix string) map[string]string {
	tb.Helper()
	pairs, _, err := client.List(tb.Context(), prefix, api.Read{})
	if err != nil {
		tb.Fatal(err)
	}
	values := map[string]string{}
	for _, p := range pairs {
		values[p.Key] = string(p.Value)
	}
	return values
}

// TestKVRestoreMatchesModel restores random prefixes to random times, while leaders are killed, logs are compacted, followers
// install snapshots and all servers restart. It fails if raft's snapshots lack the history, or if log entries have no time.
func TestKVRestoreMatchesModel(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: snapshotEvery(2)})
		c.awaitKVHistory()
		r := rand.New(rand.NewPCG(69, 1))
		name := func(depth int) (key string) {
			for range depth {
				key += string(rune('a'+r.IntN(3))) + "/"
			}
			return key
		}
		type state struct {
			at   time.Time
			keys map[string]string
		}
		var past []state
		keys, down := map[string]string{}, ""
		remove := func(prefix string) {
			maps.DeleteFunc(keys, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
		}
		for step := range 270 {
			switch {
			case step%130 == 129:
				for _, server := range c.names {
					c.Stop(server)
				}
				for _, server := range c.names {
					c.Start(server)
				}
				down = ""
			case step%40 == 0 && down == "":
				down = c.Leader("default")
				c.Kill(down)
			case step%40 == 30 && down != "":
				c.Start(down)
				down = ""
			}
			via := c.Follower("default")
			Eventually(t, "a ready server", c.Node(via).Ready)
			client := c.apiClientWithToken("", via)

			time.Sleep(10 * time.Millisecond) // virtual time: no change shares the time of a state
			past = append(past, state{time.Now(), maps.Clone(keys)})
			time.Sleep(10 * time.Millisecond)

			earlier := past[step/2]
			for key := range past[step*3/4].keys { // some did not exist earlier, and some no longer do
				got, err := client.GetAt(t.Context(), api.KVRestorePoint{KVKeys: api.KVKeys{Key: key}, At: earlier.at})
				want, existed := earlier.keys[key]
				if err != nil || existed != (got.Version != nil) || existed && string(got.Version.Value) != want {
					t.Fatalf("step %d: %s was %+v, %v, want %q", step, key, got.Version, err, want)
				}
			}

			var err error
			switch n := r.IntN(10); {
			case n < 6:
				key := name(3)
				keys[key] = fmt.Sprint(step)
				err = client.Put(t.Context(), key, []byte(keys[key]), api.Write{})
			case n < 7:
				key := name(3)
				delete(keys, key)
				err = client.Delete(t.Context(), key, api.Write{})
			case n < 8:
				prefix := name(1 + r.IntN(2))
				remove(prefix)
				err = client.DeleteTree(t.Context(), prefix, api.Write{})
			default:
				prefix, then := name(r.IntN(3)), past[r.IntN(len(past))]
				remove(prefix)
				for key, value := range then.keys {
					if strings.HasPrefix(key, prefix) {
						keys[key] = value
					}
				}
				_, err = restoreKeys(t, client, keysAt(prefix, then.at))
			}
			if err != nil {
				t.Fatalf("step %d: %v", step, err)
			}
			if d := cmp.Diff(keys, valuesOf(t, client, "")); d != "" {
				t.Fatalf("step %d (-want +got):\n%s", step, d)
			}
			client.Close()
		}
		if down != "" {
			c.Start(down)
		}
		c.hashEvery("100ms")
		c.awaitEqualHashes()
	})
}

// The history names the token and the client node, and neither reads of keys nor an operator's permission alone reveal it.
func TestKVHistoryAuthorsAndPermissions(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(cfg *node.Config) {
			gossiping(cfg)
			withACLBlock(node.ACLConfig{InitialManagementToken: "root"})(cfg)
		}})
		c.awaitKVHistory()
		a, web := c.Node("a"), c.client("web", "a")
		c.awaitResponse(web, "/v1/acl/token/self"+asRoot, "AccessorID")
		const (
			writer   = `key_prefix \"app/\" { policy = \"write\" }\n`
			operator = `operator = \"read\"\n`
		)
		as := func(n int) string { return fmt.Sprintf("token=00000000-0000-4000-8000-00000000010%d", n) }
		for n, rules := range []string{
			writer + operator, writer, `key_prefix \"\" { policy = \"read\" }\n` + operator, writer + operator + `key \"app/secret\" { policy = \"deny\" }`,
			`key \"app/\" { policy = \"write\" }\noperator = \"write\"`,
		} {
			c.expectResponse(a, "PUT /v1/acl/policy"+asRoot, fmt.Sprintf(`{"Name": "p%d", "Rules": "%s"}`, n, rules), http.StatusOK, "")
			c.expectResponse(a, "PUT /v1/acl/token"+asRoot, fmt.Sprintf(`{"AccessorID": "00000000-0000-4000-8000-00000000020%d", "SecretID": "%s", "Policies": [{"Name": "p%[1]d"}]}`,
				n, strings.TrimPrefix(as(n), "token=")), http.StatusOK, "")
		}
		c.expectResponse(a, "PUT /v1/kv/app/secret?"+as(0), "1", http.StatusOK, "true")
		c.expectResponse(web, "DELETE /v1/kv/app/?recurse&"+as(1), "", http.StatusOK, "true")
		for _, author := range []string{`00000000201","Node":"web"`, `00000000200","Node":"a"`} {
			c.expectResponse(web, "GET /v1/kv-history/app/secret?"+as(0), "", http.StatusOK, author)
		}
		for n := 1; n <= 3; n++ {
			for _, request := range []string{
				"GET /v1/kv-history/app/secret?", "GET /v1/kv-history/app/?recurse&", "GET /v1/kv-restore/app/?recurse&at=0s&",
				"PUT /v1/kv-restore/app/?recurse&at=2000-01-01T00:00:00Z&cas=1&", "DELETE /v1/kv-history/app/secret?",
				"GET /v1/kv-history/app/secret?at=0s&",
			} {
				c.expectResponse(web, request+as(n), "", http.StatusForbidden, "Permission denied")
			}
		}
		c.expectResponse(web, "DELETE /v1/kv-history/app/secret?"+as(0), "", http.StatusForbidden, "operator")
		c.expectResponse(web, "DELETE /v1/kv-history/app/?outcome&"+as(0), "", http.StatusForbidden, "operator")
		c.expectResponse(web, "DELETE /v1/kv-history/app/?outcome&"+as(4), "", http.StatusOK, `{"Changes":0}`)
		c.expectResponse(web, "DELETE /v1/kv-history/app/"+asRoot+"&outcome", "", http.StatusOK, `"Untouched":{"Key":"app/","Recurse":true`)
		c.expectResponse(web, "DELETE /v1/kv-history/app/secret"+asRoot, "", http.StatusOK, "true")
		c.expectResponse(web, "GET /v1/kv-history/app/secret?"+as(0), "", http.StatusOK, `"Revisions":[]`)
	})
}

// The settings reach every partition before their change returns, and changes expire in an idle cluster.
func TestKVHistorySettings(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Stores: 2})
		c.awaitKVHistory()
		a, in := c.Node("a"), "?partition="+node.PartitionName(1)
		c.setSetting(settings.History, "false")
		c.expectResponse(a, "GET /v1/kv-history/k"+in, "", http.StatusConflict, "disabled")
		c.setSetting(settings.History, "true")
		c.setSetting(settings.HistoryExclude+"app/secret/", "true")
		c.setSetting(settings.HistoryRetention, "1m")
		time.Sleep(5 * time.Second) // virtual time
		for _, key := range []string{"app/k", "app/secret/k"} {
			c.expectResponse(a, "PUT /v1/kv/"+key+in, "1", http.StatusOK, "true")
		}
		c.expectResponse(a, "GET /v1/kv-history/app/k"+in, "", http.StatusOK, `"Action":"set"`)
		c.expectResponse(a, "GET /v1/kv-history/app/secret/k"+in, "", http.StatusOK, `"Excluded":true`)
		for _, step := range []struct {
			query  string
			status int
			want   string
		}{
			{"at=2s", http.StatusConflict, `a setting excludes the prefix "app/secret/". To restore the other keys`},
			{"at=2s&except=app/secret/", http.StatusOK, `"Deleted":1`},
			{"at=2s&except=secret/", http.StatusBadRequest, "not under the restored one"},
			{"at=1h&except=app/secret/", http.StatusConflict, "The earliest later time that it covers is"},
			{"at=2100-01-01T00:00:00Z", http.StatusBadRequest, "is in the future"},
			{"at=-1m", http.StatusBadRequest, "neither a time"},
		} {
			c.expectResponse(a, "GET /v1/kv-restore/app/"+in+"&recurse&"+step.query, "", step.status, step.want)
		}
		time.Sleep(70 * time.Second)
		if h := c.kvHistory("a", 1); h.Bytes != 0 {
			t.Errorf("after the retention, the history has %d bytes", h.Bytes)
		}
	})
}

// A restore says beforehand and afterwards whether it can be undone, and its first page has the keys that it would lose.
func TestKVRestoreReportsLosses(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.awaitKVHistory()
		c.setSetting(settings.HistoryMaxSize, "1")
		client := c.apiClientWithToken("", c.Follower("default"))
		for size, final := range map[int]bool{100 << 10: false, 300 << 10: true} {
			prefix := fmt.Sprint(size, "/")
			c.Put("a", prefix+"a", "old")
			c.Put("a", prefix+"z", "old")
			time.Sleep(time.Second) // virtual time
			point := keysAt(prefix, time.Now())
			time.Sleep(time.Second)
			c.expectResponse(c.Node("a"), "DELETE /v1/kv/"+prefix+"a", "", http.StatusOK, "true")
			c.Put("a", prefix+"z", strings.Repeat("v", size))

			diff, err := client.DiffKeys(t.Context(), point, api.Page{Limit: 1})
			if err != nil || len(diff.LaterLosses) != 1 || diff.LaterLosses[0].Key != prefix+"z" {
				t.Fatalf("the diff has %d later losses: %v", len(diff.LaterLosses), err)
			}
			done, err := client.RestoreKeys(t.Context(), point, diff.Index)
			if err != nil {
				t.Fatal(err)
			}
			_, err = restoreKeys(t, client, keysAt(prefix, done.UndoAt))
			if diff.Final != final || done.Final != final || (err != nil) != final {
				t.Errorf("%d bytes: final beforehand: %t; afterwards: %t; the undo: %v", size, diff.Final, done.Final, err)
			}
		}
	})
}

func TestKVRestoreWakesWatchesAndObeysQuotas(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1})
		c.awaitKVHistory()
		client := c.apiClientWithToken("", "a")
		c.Put("a", "app/k", strings.Repeat("v", 2000))
		time.Sleep(time.Second) // virtual time
		point := keysAt("app/", time.Now())
		time.Sleep(time.Second)
		c.expectResponse(c.Node("a"), "DELETE /v1/kv/app/?recurse", "", http.StatusOK, "true")

		c.setSetting(settings.PrefixQuota+"app/", "1KiB")
		_, err := restoreKeys(t, client, point)
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Status != http.StatusInsufficientStorage {
			t.Errorf("beyond the quota: %v", err)
		}
		c.setSetting(settings.PrefixQuota+"app/", "1MiB")
		_, m, _ := client.List(t.Context(), "app/", api.Read{})
		woken := make(chan error, 1)
		go func() {
			_, err := c.Node("a").Changed(t.Context(), "default", kv.Query{Kind: kv.QueryList, Key: "app/"}, m.Index)
			woken <- err
		}()
		time.Sleep(time.Second)
		if done, err := restoreKeys(t, client, point); err != nil || done.Created != 1 {
			t.Fatalf("%+v, %v", done, err)
		}
		select {
		case err := <-woken:
			if err != nil {
				t.Errorf("the watch failed: %v", err)
			}
		case <-time.After(time.Second):
			t.Error("the watch still waits")
		}
	})
}

// deleteAndRestore deletes a prefix by mistake and gets it back, while other clients write. It returns how long it took to find the
// deletion, show the diff and restore the keys, and the longest that another write waited meanwhile.
func (c *Cluster) deleteAndRestore(keys, size int, restore func(*api.Client, api.KVRevision) error) (took, slowest time.Duration) {
	tb, ctx := c.tb, c.tb.Context()
	tb.Helper()
	client := c.apiClientWithToken("", c.Follower("default"))
	value := func(i int) []byte { return fmt.Appendf(nil, "%0*d", size, i) }
	for first := 0; first < keys; first += api.MaxTxnOps {
		var ops []api.TxnOp
		for i := first; i < min(first+api.MaxTxnOps, keys); i++ {
			ops = append(ops, api.TxnOp{Verb: api.VerbSet, Key: fmt.Sprint("app/", i), Value: value(i)})
		}
		if _, err := client.Txn(ctx, ops, ""); err != nil {
			tb.Fatal(err)
		}
	}
	if err := errors.Join(client.DeleteTree(ctx, "other/", api.Write{}), client.DeleteTree(ctx, "app/", api.Write{})); err != nil {
		tb.Fatal(err)
	}

	var mu sync.Mutex // guards acknowledged and slowest
	acknowledged, restored := map[string]string{}, make(chan struct{})
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for i := 0; ; i++ {
				key, start := fmt.Sprint("other/", w, "/", i), time.Now()
				if err := client.Put(ctx, key, []byte(key), api.Write{}); err != nil {
					tb.Error(err)
					return
				}
				mu.Lock()
				acknowledged[key], slowest = key, max(slowest, time.Since(start))
				mu.Unlock()
				select {
				case <-restored:
					return
				default:
				}
			}
		})
	}
	start := time.Now()
	history, err := client.KVHistory(ctx, api.KVHistoryQuery{KVKeys: api.KVKeys{Key: "app/", Recurse: true}, Deletions: true})
	if err == nil && len(history.Revisions) > 0 {
		err = restore(client, history.Revisions[0])
	}
	took = time.Since(start)
	close(restored)
	writers.Wait()
	if err != nil {
		tb.Fatal(err)
	}

	got := valuesOf(tb, client, "app/")
	for i := range keys {
		if got[fmt.Sprint("app/", i)] != string(value(i)) || len(got) != keys {
			tb.Fatalf("%d of %d keys are back, and key %d is %q", len(got), keys, i, got[fmt.Sprint("app/", i)])
		}
	}
	if !maps.Equal(acknowledged, valuesOf(tb, client, "other/")) {
		tb.Error("the other writes differ from those that were acknowledged")
	}
	return took, slowest
}

func (c *Cluster) rewind(client *api.Client, deletion api.KVRevision) error {
	_, err := restoreKeys(c.tb, client, keysAt(deletion.Key, deletion.UndoAt))
	return err
}

func (c *Cluster) undo(client *api.Client, change api.KVRevision) error {
	u := api.KVUndo{Change: api.ChangeAt(change.Index)}
	_, err := client.DiffUndo(c.tb.Context(), u, api.Page{Limit: 20})
	if err == nil {
		_, err = client.Undo(c.tb.Context(), u)
	}
	return err
}

// BenchmarkKVRestore has the full size.
func TestKVRestoreKeepsOtherWrites(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.awaitKVHistory()
		c.deleteAndRestore(5000, valueBytes, c.rewind)
		c.deleteAndRestore(5000, valueBytes, c.undo)
	})
}
