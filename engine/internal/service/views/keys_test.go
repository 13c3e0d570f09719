// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views_test

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const (
	readKeys = `key_prefix "" { policy = "read" }`
	bothKeys = "app/a=1 app/b=1"
	newKeys  = "app/a=2 app/b=1"
)

// withKeys is inCluster with two keys, the token "keys" and a client node.
func withKeys(t *testing.T, test func(*testing.T, *cluster, client)) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.commit(kv.Command{Op: kv.OpLevel, Index: kv.LatestLevel()}, nil)
		c.setToken("keys", readKeys, nil)
		c.put("app/a", "1")
		c.put("app/b", "1")
		test(t, c, c.client(views.Config{}))
	})
}

func (c *cluster) put(key, value string) {
	c.commit(kv.Command{Op: kv.OpPut, Key: key, Value: []byte(value)}, nil)
}

func app(mode views.Mode) views.Query {
	return views.Query{Topic: viewproto.NewTopic(viewproto.Prefix, "app/"), Secret: "keys", Mode: mode}
}

// It fails if a change does not carry its confirmation.
func TestKeyChangeNeedsNoBarrier(t *testing.T) {
	withKeys(t, func(t *testing.T, c *cluster, n client) {
		var watches []<-chan string
		for range 10 {
			watches = append(watches, c.client(views.Config{}).watch(app(views.Leader), time.Minute))
		}
		c.locked(func() { c.mu.barriers = 0 })
		writes := c.writes.Load()
		c.put("other", "1")
		time.Sleep(2500 * time.Millisecond)
		c.put("app/a", "2")
		for _, watch := range watches {
			n.expectOutcome(watch, newKeys+" after 2s")
		}
		c.locked(func() {
			if sent := c.writes.Load() - writes; sent != 0 || c.mu.barriers != 1 {
				t.Errorf("the client nodes sent %d messages, and the leader served %d reads", sent, c.mu.barriers)
			}
		})
	})
}

// It fails if a confirmation counts from its arrival at the client node.
func TestDelayedKeyChangeConfirmsNoLaterRead(t *testing.T) {
	withKeys(t, func(_ *testing.T, c *cluster, n client) {
		q := app(views.Leader)
		q.After = n.expect(q, bothKeys).Meta.Index
		q.Until = time.Now().Add(time.Minute)
		time.Sleep(time.Second)
		resume := c.stall()
		c.put("app/a", "outdated")
		synctest.Wait()
		c.locked(func() { c.servers["a"].lags = true })
		c.put("app/a", "2")
		time.AfterFunc(100*time.Millisecond, resume)
		n.expect(q, newKeys)
	})
}

// It fails if a wait ends on the strength of an earlier confirmation.
func TestKeyWaitEndsWithABarrier(t *testing.T) {
	withKeys(t, func(_ *testing.T, c *cluster, n client) {
		watch := n.watch(app(views.Leader), time.Minute)
		n.expect(app(views.Leader), bothKeys)
		c.locked(func() { c.servers["a"].lags = true })
		c.put("app/a", "2")
		n.expectOutcome(watch, newKeys+" after 1m0s")
	})
}

// It fails if a default read returns what only a follower has applied.
func TestKeysAheadOfTheLeader(t *testing.T) {
	withKeys(t, func(_ *testing.T, c *cluster, n client) {
		a := c.servers["a"]
		watch := n.watch(app(views.Leader), time.Minute)
		c.locked(func() { a.atLeader = new(a.state.Keyspace()) })
		c.put("app/a", "2")
		n.expect(app(views.Stale), newKeys)
		time.Sleep(time.Second)
		c.locked(func() { a.atLeader = nil })
		c.put("app/a", "3")
		n.expectOutcome(watch, newKeys+" after 1s")
	})
}

func TestKeysWithoutALeader(t *testing.T) {
	withKeys(t, func(t *testing.T, c *cluster, n client) {
		holder := app(views.Leader)
		holder.Topic = viewproto.NewTopic(viewproto.Key, "app/b")
		lock := n.watch(holder, time.Minute)
		c.locked(func() { c.mu.lostAt = time.Now() })
		for _, value := range []string{"x", "2"} { // the second arrives while the server waits for a leader
			watch := n.watch(app(views.Stale), time.Minute)
			c.put("app/a", value)
			time.Sleep(250 * time.Millisecond)
			if len(watch) == 0 {
				t.Error("a stale read waits for the leader's confirmation")
			}
			n.expectOutcome(watch, "app/a="+value+" app/b=1 after 0s")
		}
		start := time.Now()
		if got := <-lock; !strings.HasPrefix(got, noLeader) || time.Since(start) > 10*time.Second {
			t.Errorf("the holder of a lock got %q", got)
		}
		c.use("")
		time.Sleep(5 * time.Minute)
		n.expect(app(views.Stale), newKeys)
		n.expect(app(views.Leader), relayed)

		c.locked(func() { c.mu.lostAt = time.Time{} })
		c.use("b")
		time.Sleep(2 * time.Minute)
		if n.Status() != nil || c.servers["b"].publisher.Status() != nil {
			t.Errorf("unread views remain: %+v", n.Status())
		}
	})
}

func TestKeysMoveWithoutTheirValues(t *testing.T) {
	withKeys(t, func(t *testing.T, c *cluster, n client) {
		before := n.expect(app(views.Stale), bothKeys)
		watch := n.watch(app(views.Leader), time.Minute)
		c.use("b")
		time.Sleep(2 * time.Second)
		if n.expect(app(views.Stale), bothKeys).Keys != before.Keys || n.Status().Keys != 1 || c.servers["b"].publisher.Status().Keys != 1 {
			t.Errorf("the keys were sent again, or the status is wrong: %+v", n.Status())
		}
		c.put("app/a", "2")
		n.expectOutcome(watch, newKeys+" after 2s")
	})
}

// It fails if the position of the views does not cover keys.
func TestKeysMoveBackOnlyAfterARecovery(t *testing.T) {
	withKeys(t, func(_ *testing.T, c *cluster, n client) {
		c.locked(func() { c.servers["b"].lags = true })
		c.put("app/a", "2")
		n.expect(app(views.Stale), newKeys)
		c.locked(func() { c.mu.lostAt = time.Now() })
		c.use("b")
		time.Sleep(30 * time.Second)
		n.expect(app(views.Stale), newKeys)
		c.locked(func() {
			c.mu.log = c.mu.log[:c.servers["b"].applied]
			c.mu.lostAt = time.Time{}
		})
		c.use("b")
		time.Sleep(7 * time.Second)
		n.expect(app(views.Leader), bothKeys)
	})
}

// A value leaves the node's memory without a further read.
func TestRevokedValuesAreReleased(t *testing.T) {
	for name, revoke := range map[string]func(*cluster){
		"policy": func(c *cluster) { c.setToken("keys", `key "app/b" { policy = "read" }`, nil) },
		"token":  func(c *cluster) { c.deleteToken("keys") },
		"expiry in an outage": func(c *cluster) {
			c.setToken("keys", readKeys, new(time.Now().Add(2*time.Second)))
			time.Sleep(time.Second)
			c.use("")
		},
	} {
		t.Run(name, func(t *testing.T) {
			withKeys(t, func(t *testing.T, c *cluster, n client) {
				one := app(views.Stale)
				one.Topic = viewproto.NewTopic(viewproto.Key, "app/a")
				alone := weak.Make(n.expect(one, "app/a=1").Keys.Items.Get("app/a"))
				listed := weak.Make(n.expect(app(views.Stale), bothKeys).Keys.Items.Get("app/a"))
				revoke(c)
				time.Sleep(3 * time.Second)
				runtime.GC()
				if alone.Value() != nil || listed.Value() != nil {
					t.Errorf("the node still holds %v and %v", alone.Value(), listed.Value())
				}
			})
		})
	}
}

// A keyAnswer is what a response is built from.
type keyAnswer struct {
	entries []kv.Entry
	index   uint64
	hidden  bool
}

func (s *server) answer(q *views.Query) keyAnswer {
	who, _ := s.Holder(s.ctx, acl.HashSecret(q.Secret))
	read := kv.Query{Kind: kv.QueryList, Key: q.Topic.Name}
	if q.Topic.Kind == viewproto.Key {
		if !who.May(aclrules.Key, read.Key, aclrules.Read) {
			return keyAnswer{}
		}
		read.Kind = kv.QueryGet
	}
	all := s.state.Read(read)
	want := keyAnswer{index: all.Index}
	for _, e := range all.Entries {
		switch {
		case !who.May(aclrules.Key, e.Key, aclrules.Read):
			want.hidden = true
		case q.Topic.Kind == viewproto.Names:
			want.entries = append(want.entries, kv.Entry{Key: e.Key})
		default:
			want.entries = append(want.entries, e)
		}
	}
	return want
}

// After any changes, each view equals the server's answer, without a request of the client node.
func TestRandomKeyHistories(t *testing.T) {
	withKeys(t, func(t *testing.T, c *cluster, n client) {
		names := []string{"a", "A", "a/", "a/a", "a/ab", "a/b/", "a/b/c", "ab", "b", ""}
		var queries []views.Query
		for _, name := range names {
			for _, kind := range []viewproto.Kind{viewproto.Key, viewproto.Prefix, viewproto.Names} {
				for _, secret := range []string{"keys", "some"} {
					if name != "" || kind != viewproto.Key {
						queries = append(queries, views.Query{Topic: viewproto.NewTopic(kind, name), Secret: secret, Mode: views.Cached})
					}
				}
			}
		}
		rnd := rand.New(rand.NewPCG(3, 4))
		prefix := func() string { return names[rnd.IntN(len(names))] }
		key := func() string { return names[rnd.IntN(len(names)-1)] }
		c.setToken("some", readKeys, nil)
		c.commit(kv.NewSession(&kv.Session{ID: "s"}), nil)
		steps := 200
		if !tier.Has(tier.Long) {
			steps = 40
		}
		for step := range steps {
			for range 1 + rnd.IntN(3) {
				switch rnd.IntN(14) {
				case 0, 1:
					c.commit(kv.Command{Op: kv.OpDelete, Key: key()}, nil)
				case 2:
					c.commit(kv.Command{Op: kv.OpDeleteTree, Key: prefix()}, nil)
				case 3:
					c.commit(kv.Command{Op: kv.OpLock, Key: key(), Session: "s"}, nil)
				case 4:
					c.commit(kv.Command{Op: kv.OpEndSession, Key: "s"}, nil)
					c.commit(kv.NewSession(&kv.Session{ID: "s", Delete: rnd.IntN(2) == 0}), nil)
				case 5:
					c.setToken("some", fmt.Sprintf(`key_prefix %q { policy = "read" } key %q { policy = "deny" }`, prefix(), key()), nil)
				case 6:
					c.use([]string{"a", "b"}[rnd.IntN(2)])
				default:
					c.put(key(), fmt.Sprint(step))
				}
			}
			time.Sleep(7 * time.Second) // a refusal expires
			for _, q := range queries {
				r, err := n.Read(t.Context(), &q)
				got := keyAnswer{index: r.Meta.Index, hidden: r.Hidden}
				if err == nil {
					for _, item := range r.Keys.Items.All() {
						got.entries = append(got.entries, item.Entry)
					}
				}
				if want := c.servers["a"].answer(&q); !reflect.DeepEqual(got, want) {
					t.Fatalf("step %d, %+v for %s: got %+v, %v, want %+v", step, q.Topic, q.Secret, got, err, want)
				}
			}
		}
	})
}
