// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const changed = "n0:critical n1:passing"

func TestWatch(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		n := c.client(views.Config{})
		for _, mode := range []views.Mode{views.Leader, views.Stale, views.Cached} {
			watch := n.watch(web("all", mode), time.Minute)
			c.register("other", "db", api.HealthCritical)
			c.setToken("unrelated", fmt.Sprintf(`key "%d" { policy = "read" }`, mode), nil)
			n.expectOutcome(watch, both+" after 1m0s")

			watch = n.watch(web("all", mode), time.Minute)
			c.register("n0", "web", api.HealthCritical)
			n.expectOutcome(watch, changed+" after 0s")
			c.register("n0", "web", api.HealthPassing)
			time.Sleep(time.Second)
		}
		want := c.servers["a"].state.Catalog().Index(kv.Query{Kind: kv.QueryService, Key: "web"})
		if r := n.expect(web("all", views.Cached), both); r.Meta.Index != want || r.Hidden || r.Policy != viewproto.PolicyDeny {
			t.Errorf("%+v, want the index %d", r, want)
		}
		var before, after int
		watch := n.watch(web("all", views.Leader), time.Minute)
		c.locked(func() { before = c.mu.barriers })
		<-watch
		if c.locked(func() { after = c.mu.barriers }); after-before != 1 {
			t.Errorf("a waiting read caused %d reads at the leader", after-before)
		}
	})
}

func TestNodeView(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const id = "40e4a748-2192-161a-0510-9bf59fe950b5"
		n := c.client(views.Config{})
		node := func(name, secret string) views.Query {
			return views.Query{Topic: viewproto.NewTopic(viewproto.Node, name), Secret: secret, Mode: views.Stale}
		}
		n.expect(node("N0", "all"), "n0")
		n.expect(node("n0", ""), "")
		n.expect(node(id, "all"), "")
		c.commit(kv.Register(&api.CatalogRegistration{Node: "new", ID: id}))
		n.expect(node(id, "all"), "new")
		c.commit(kv.Deregister(&api.CatalogDeregistration{Node: "n0"}))
		n.expect(node("n0", "all"), "")
	})
}

// It fails if a default read is served without a barrier, or with one that started before it.
func TestDefaultReadAtLaggingServer(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		n := c.client(views.Config{})
		n.expect(web("all", views.Leader), both)
		c.locked(func() { c.servers["a"].lags = true })
		c.register("n0", "web", api.HealthCritical)
		n.expect(web("all", views.Stale), both)
		if r := n.expect(web("all", views.Leader), changed); r.Consistency != contract.Default || r.Meta.LastContact != 0 {
			t.Errorf("%+v", r)
		}
		c.deleteToken("all")
		n.expect(web("all", views.Leader), relayed)
	})
}

func TestTokensSeeTheirOwnInstances(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const one = `service "web" { policy = "read" } node "n1" { policy = "read" }`
		c.setToken("same", `service "web" { policy = "read" } node_prefix "n" { policy = "read" }`, nil)
		c.setToken("one", one, nil)
		n := c.client(views.Config{})
		if all, same := n.expect(web("all", views.Stale), both), n.expect(web("same", views.Stale), both); all.Content != same.Content || same.Hidden {
			t.Error("tokens that see the same instances do not share them")
		}
		if !n.expect(web("one", views.Stale), "n1:passing").Hidden || !n.expect(web("", views.Stale), "").Hidden {
			t.Error("a result is not marked as filtered")
		}
		n.expect(web("unknown", views.Stale), relayed)

		c.register("x", "web", api.HealthPassing)
		n.expect(web("all", views.Stale), both+" x:passing")
		n.expect(web("same", views.Stale), both)

		watch := n.watch(web("same", views.Cached), time.Minute)
		c.setToken("same", one, nil)
		n.expectOutcome(watch, "n1:passing after 0s")
		n.expect(web("all", views.Stale), both+" x:passing")
	})
}

// It fails if a change is sent without checking the tokens again.
func TestNoDataAfterRevocation(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.setToken("deleted", readAll, nil)
		c.setToken("reduced", readAll, nil)
		expiry := time.Now().Add(10 * time.Second)
		c.setToken("expires", readAll, &expiry)
		n := c.client(views.Config{})
		var watches []<-chan string
		for _, secret := range []string{"all", "deleted", "reduced"} {
			watches = append(watches, n.watch(web(secret, views.Cached), time.Minute))
		}
		c.deleteToken("deleted")
		c.setToken("reduced", "", nil)
		c.register("n0", "web", api.HealthCritical)
		for i, want := range []string{changed, relayed, ""} {
			n.expectOutcome(watches[i], want+" after 0s")
		}

		watch := n.watch(web("expires", views.Cached), time.Minute)
		c.use("")
		if got := <-watch; !strings.HasPrefix(got, relayed) || time.Since(expiry) < 0 || time.Since(expiry) > time.Second {
			t.Fatalf("%v after its token expired, a blocking query got %q", time.Since(expiry), got)
		}
		n.expect(web("expires", views.Cached), relayed)
		n.expect(web("deleted", views.Cached), relayed)
		n.expect(web("all", views.Cached), changed)
	})
}

func TestRequireDeny(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		strict, plain := c.client(views.Config{RequireDeny: true}), c.client(views.Config{})
		plain.expect(web("", views.Cached), "")
		watch := strict.watch(web("", views.Cached), time.Minute)
		c.servers["a"].allows.Store(true)
		strict.expectOutcome(watch, relayed+" after 0s")
		strict.expect(web("", views.Cached), relayed)
		plain.expect(web("", views.Stale), both)
	})
}

func TestOutage(t *testing.T) {
	for name, fail := range map[string]func(*cluster) (end func()){
		"stopped": func(c *cluster) func() {
			c.use("")
			return func() { c.use("b") }
		},
		"paused": func(c *cluster) func() {
			resume := c.stall()
			c.locked(func() { c.mu.current = "" })
			return func() {
				resume()
				c.use("a")
			}
		},
		"no leader": func(c *cluster) func() {
			c.locked(func() { c.mu.lostAt = time.Now() })
			return func() { c.locked(func() { c.mu.lostAt = time.Time{} }) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				n, denies := c.client(views.Config{}), c.client(views.Config{DenyWhenDown: true})
				denies.expect(web("all", views.Cached), both)
				stale, leader := n.watch(web("all", views.Stale), time.Hour), n.watch(web("all", views.Leader), time.Hour)
				end := fail(c)
				n.expectOutcome(leader, noLeader+" after 8s")
				time.Sleep(30 * time.Minute)

				start := time.Now()
				n.expect(web("all", views.Stale), both)
				if r := n.expect(web("all", views.Cached), both); r.Meta.KnownLeader || r.Meta.LastContact < 30*time.Minute {
					t.Errorf("%+v", r.Meta)
				}
				n.expect(web("all", views.Leader), relayed)
				denies.expect(web("all", views.Cached), relayed)
				q := web("all", views.Cached)
				q.MaxAge = time.Hour
				n.expect(q, both)
				q.MaxAge, q.StaleIfError = time.Minute, time.Minute
				n.expect(q, relayed)
				q.StaleIfError = time.Hour
				n.expect(q, both)
				if time.Since(start) > 0 {
					t.Errorf("the reads waited for %v", time.Since(start))
				}

				end()
				c.register("n0", "web", api.HealthCritical)
				if got := <-stale; !strings.HasPrefix(got, changed+" after 30m") {
					t.Error(got)
				}
				time.Sleep(window)
				n.expect(web("all", views.Leader), changed)
			})
		})
	}
}

func TestIdlePings(t *testing.T) {
	for name, tc := range map[string]struct {
		cfg  views.Config
		want int64
	}{
		"default":        {want: 12},
		"deny when down": {views.Config{DenyWhenDown: true}, 60},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				n := c.client(tc.cfg)
				watch := n.watch(web("all", views.Leader), time.Hour)
				time.Sleep(1500 * time.Millisecond)
				before := c.writes.Load()
				for range 60 {
					time.Sleep(time.Second)
					if r := n.expect(web("all", views.Cached), both); !r.Meta.KnownLeader || r.Meta.LastContact > 5*time.Second {
						t.Fatalf("%+v", r.Meta)
					}
				}
				if got := c.writes.Load() - before; got != tc.want || len(watch) > 0 {
					t.Errorf("the node sent %d pings in a minute, want %d; %d watches have ended", got, tc.want, len(watch))
				}

				q := web("all", views.Stale)
				q.After, q.Until = n.expect(q, both).Meta.Index, time.Now().Add(3*time.Second)
				if r := n.expect(q, both); r.Meta.LastContact > time.Second {
					t.Errorf("a stale blocking query has the age %v", r.Meta.LastContact)
				}
			})
		})
	}
}

// At any time between two pings, a waiting read outlasts an election, and fails within 10 seconds of an outage.
func TestOutageBetweenPings(t *testing.T) {
	for offset := range 5 {
		for _, silent := range []bool{false, true} {
			t.Run(fmt.Sprint(offset, silent), func(t *testing.T) {
				inCluster(t, func(t *testing.T, c *cluster) {
					watch := c.client(views.Config{}).watch(web("all", views.Leader), time.Hour)
					time.Sleep(time.Duration(offset)*time.Second + 1500*time.Millisecond)
					start, least := time.Now(), 6*time.Second
					if silent {
						least = 4 * time.Second
						defer c.stall()()
						time.Sleep(3 * time.Second) // until the relay's probe fails
						c.locked(func() { c.mu.current = "" })
					} else {
						c.use("")
					}
					if got, took := <-watch, time.Since(start); !strings.HasPrefix(got, noLeader) || took < least || took > 10*time.Second {
						t.Errorf("got %q, %v after the outage began", got, took)
					}
				})
			})
		}
	}
}

func TestHasToken(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		n := c.client(views.Config{})
		n.expect(web("all", views.Stale), both)
		n.expect(web("unknown", views.Stale), relayed)
		c.setToken("all", "", nil)
		n.expect(web("all", views.Stale), "")
		if !n.HasToken("all") || n.HasToken("unknown") {
			t.Error("only the token with a view must be confirmed")
		}
		c.deleteToken("all")
		if n.expect(web("all", views.Stale), relayed); n.HasToken("all") {
			t.Error("a deleted token is confirmed")
		}
	})
}

func TestStatusOmitsAnUnresponsiveServer(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		n := c.client(views.Config{})
		n.expect(web("all", views.Cached), both)
		defer c.stall()()
		time.Sleep(7500 * time.Millisecond)
		if got := n.Status(); got.Server != "" || got.Held != 1 {
			t.Errorf("%+v", got)
		}
	})
}

// It fails if a node subscribes at a server that has not reached its position.
func TestViewsNeverMoveBack(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.setToken("deleted", readAll, nil)
		c.locked(func() { c.servers["b"].lags = true })
		c.register("n0", "web", api.HealthCritical)
		c.deleteToken("deleted")
		n := c.client(views.Config{})
		n.expect(web("all", views.Cached), changed)
		c.locked(func() { c.mu.lostAt = time.Now() })
		c.use("b")
		for range 30 {
			n.expect(web("all", views.Stale), changed)
			n.expect(web("deleted", views.Stale), relayed)
			time.Sleep(time.Second)
		}
		c.locked(func() { c.mu.lostAt = time.Time{} })
		time.Sleep(window + 2*time.Second)
		if n.expect(web("all", views.Leader), changed); n.Status().Server != "b" {
			t.Errorf("%+v", n.Status())
		}
	})
}

// It fails if a link leaves its server only for one that is ready.
func TestLinkLeavesAServerThatIsNotChosen(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		n := c.client(views.Config{})
		n.expect(web("all", views.Leader), both)
		c.locked(func() { c.mu.current = "" }) // a still responds, as it does after a recovery has abandoned it
		time.Sleep(4500 * time.Millisecond)
		n.expect(web("all", views.Leader), relayed)
		n.expect(web("all", views.Cached), both)

		c.use("a")
		time.Sleep(2 * time.Second)
		n.expect(web("all", views.Leader), both)
		c.locked(func() { c.mu.current, c.mu.lostAt = "b", time.Now() })
		time.Sleep(4500 * time.Millisecond)
		if got := n.Status(); got.Server != "b" {
			t.Errorf("%+v", got)
		}
	})
}

// It fails if a position does not cover the tokens.
func TestDeletedTokenIsNotRevived(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.setToken("deleted", readAll, nil)
		n := c.client(views.Config{})
		n.expect(web("all", views.Cached), both)
		n.expect(web("deleted", views.Cached), both)
		c.locked(func() { c.servers["b"].lags = true })
		c.deleteToken("deleted")
		n.expect(web("deleted", views.Stale), relayed)
		c.locked(func() { c.mu.lostAt = time.Now() })
		c.use("b")
		for range 15 {
			time.Sleep(time.Second)
			n.expect(web("deleted", views.Stale), relayed)
		}
	})
}

func TestRecoveryThatLosesChanges(t *testing.T) {
	inCluster(t, func(_ *testing.T, c *cluster) {
		c.locked(func() { c.servers["b"].lags = true })
		c.register("n0", "web", api.HealthCritical)
		n := c.client(views.Config{})
		n.expect(web("all", views.Cached), changed)
		c.locked(func() { c.mu.log = c.mu.log[:c.servers["b"].applied] })
		c.use("b")
		n.expect(web("all", views.Leader), relayed)
		time.Sleep(6 * time.Second)
		n.expect(web("all", views.Cached), both)
	})
}

func TestFallback(t *testing.T) {
	for name, tc := range map[string]struct {
		refusal error
		within  time.Duration
	}{
		"a cluster without views": {viewproto.ErrRefused, 0},
		"a server at its limit":   {errors.New("status 429"), 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(_ *testing.T, c *cluster) {
				n := c.client(views.Config{})
				watch := n.watch(web("all", views.Cached), time.Minute)
				c.locked(func() { c.servers["b"].refusal = tc.refusal })
				c.use("b")
				n.expectOutcome(watch, fmt.Sprint(relayed, " after ", tc.within))
				n.expect(web("all", views.Cached), relayed)
				c.locked(func() { c.servers["b"].refusal = nil })
				time.Sleep(10 * time.Second)
				n.expect(web("all", views.Cached), both)
			})
		})
	}
}

// sent returns the bytes that client nodes receive for what f does.
func (c *cluster) sent(f func()) int64 {
	synctest.Wait()
	before := c.received.Load()
	f()
	synctest.Wait()
	return c.received.Load() - before
}

func TestTraffic(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		const tokens = 50
		for i := range 200 {
			c.register(fmt.Sprint("m", i), "web", api.HealthPassing)
		}
		for i := range tokens {
			c.setToken(fmt.Sprint("t", i), readAll, nil)
		}
		n := c.client(views.Config{})
		var watches []<-chan string
		watchAll := func() {
			watches = nil
			for i := range tokens {
				watches = append(watches, n.watch(web(fmt.Sprint("t", i), views.Cached), time.Hour))
			}
		}
		whole := c.sent(func() { n.watch(web("all", views.Cached), time.Second) })
		watchAll()
		time.Sleep(1500 * time.Millisecond)
		if got := c.sent(func() { c.register("n0", "web", api.HealthCritical) }); got > 150 || len(watches[tokens-1]) == 0 {
			t.Errorf("one change for %d tokens took %d bytes", tokens, got)
		}

		watchAll()
		got := c.sent(func() {
			c.locked(func() { c.mu.current = "b" })
			time.Sleep(2 * time.Second)
		})
		if got > whole/4 || n.Status().Server != "b" || len(watches[0]) > 0 || c.servers["a"].publisher.Status() != nil {
			t.Errorf("moving took %d bytes, and all instances take %d; %+v", got, whole, n.Status())
		}

		got = c.sent(func() {
			resume := c.stall()
			for i := range 200 {
				c.register("n0", "web", []string{api.HealthPassing, api.HealthWarning}[i%2])
				time.Sleep(10 * time.Millisecond)
			}
			resume()
		})
		if r, err := n.Read(t.Context(), new(web("all", views.Cached))); got > 500 || !strings.Contains(describe(r, err), "n0:warning") {
			t.Errorf("a slow node received %d bytes for 200 changes", got)
		}
	})
}

func TestViewsAreDiscarded(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.register("n0", "db", api.HealthPassing)
		n := c.client(views.Config{MaxBytes: 2500})
		held := func(want int) {
			t.Helper()
			synctest.Wait()
			none := &api.Views{}
			if at, of := *cmp.Or(n.Status(), none), *cmp.Or(c.servers["a"].publisher.Status(), none); at.Held != want || of.Subscriptions != want {
				t.Fatalf("the node has %+v and its server %+v, want %d views", at, of, want)
			}
		}
		service := func(name string) views.Query {
			return views.Query{Topic: viewproto.NewTopic(viewproto.Service, name), Secret: "all", Mode: views.Cached}
		}
		n.expect(service("db"), "n0:passing")
		time.Sleep(time.Second / 2)
		n.expect(service("web"), both)
		n.expect(service("unknown"), "")
		held(3)
		time.Sleep(time.Second) // db exceeds the memory
		held(2)
		n.expect(service("db"), relayed)
		time.Sleep(time.Minute)
		held(1)
		time.Sleep(20 * time.Minute)
		held(0)
		if got := c.sent(func() { time.Sleep(time.Minute) }); got > 0 || c.servers["a"].state.Waiting() > 0 {
			t.Errorf("without views, the node received %d bytes, and the server has %d waiters", got, c.servers["a"].state.Waiting())
		}
		q := service("web")
		q.Existing = true
		n.expect(q, relayed)
		n.expect(service("web"), both)
	})
}

func TestInventedNamesDisplaceNoView(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		n := c.client(views.Config{})
		n.expect(web("all", views.Cached), both)
		for i := range viewproto.MaxSubscriptions + 2000 {
			n.expect(views.Query{Topic: viewproto.NewTopic(viewproto.Service, "none"), Secret: fmt.Sprint(i), Mode: views.Cached}, relayed)
		}
		c.use("")
		n.expect(web("all", views.Cached), both)
	})
}

// Under random changes, permissions, lags and moves, a default read equals the log, and no index decreases.
func TestRandomHistories(t *testing.T) {
	for seed := range uint64(4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				random := rand.New(rand.NewPCG(seed, 0))
				pick := func(all ...string) string { return all[random.IntN(len(all))] }
				n, last := c.client(views.Config{}), map[string]uint64{}
				status, sees := map[string]string{"n0": api.HealthPassing, "n1": api.HealthPassing}, map[string]string{}
				for range 400 {
					node, secret := pick("n0", "n1", "m0", "m1"), pick("t0", "t1", "t2", "t3")
					switch random.IntN(10) {
					case 0, 1:
						status[node] = pick(api.HealthPassing, api.HealthCritical)
						c.register(node, "web", status[node])
					case 2:
						delete(status, node)
						c.commit(kv.Deregister(&api.CatalogDeregistration{Node: node}))
					case 3:
						sees[secret] = pick("", "n", "m", "n0", "none")
						c.setToken(secret, fmt.Sprintf(`service "web" { policy = "read" } node_prefix %q { policy = "read" }`, sees[secret]), nil)
					case 4:
						c.locked(func() { c.servers[pick("a", "b")].lags = random.IntN(2) == 0 })
						c.use(pick("a", "b"))
					case 5:
						time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
					}
					q := web(secret, views.Mode(random.IntN(3)))
					r, err := n.Read(t.Context(), &q)
					if err != nil {
						continue
					}
					var want []string
					for node, is := range status {
						if strings.HasPrefix(node, sees[secret]) {
							want = append(want, node+":"+is)
						}
					}
					slices.Sort(want)
					if got := describe(r, nil); r.Meta.Index < last[secret] || q.Mode == views.Leader && got != strings.Join(want, " ") {
						t.Fatalf("%s got %q at index %d after %d, want %q", secret, got, r.Meta.Index, last[secret], want)
					}
					last[secret] = r.Meta.Index
				}
				if len(last) < 4 {
					t.Errorf("only these tokens were served: %v", last)
				}
			})
		})
	}
}
