// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// apply applies a command through a node.
func (c *Cluster) apply(name string, cmd kv.Command) kv.Result {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	res, err := c.Node(name).Apply(ctx, "default", cmd)
	if err != nil {
		c.tb.Fatalf("%v through node %s: %v", cmd.Op, name, err)
	}
	return res
}

// TestSessionExpires checks that the leader expires a session that is not renewed, even if it was created under a previous
// leader.
func TestSessionExpires(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		leader := c.Leader("default")
		follower := c.Follower("default")
		c.awaitLevel(follower, kv.LatestLevel())
		cmd := kv.NewSession(&kv.Session{ID: "s", Node: follower, TTLValue: time.Second})
		c.apply(follower, cmd)
		c.apply(follower, kv.Command{Op: kv.OpLock, Key: "k", Session: "s"})
		if s, err := c.Node(follower).RenewSession(t.Context(), "default", "s"); err != nil || s.Node != follower {
			t.Errorf("renewed through a follower: %+v, %v", s, err)
		}
		c.Kill(leader)
		Eventually(t, "the next leader to expire the session", func() error {
			a, _, err := c.Node(follower).Read(t.Context(), "default", kv.Query{Kind: kv.QueryGet, Key: "k"}, node.Default)
			if err == nil && a.Entries[0].Session != "" {
				err = errors.New("the key is locked")
			}
			return err
		})
		if _, err := c.Node(follower).RenewSession(t.Context(), "default", "s"); !errors.Is(err, node.ErrNoSession) {
			t.Errorf("renewing an expired session: got %v, want ErrNoSession", err)
		}
	})
}

// Sessions must expire even if elections occur more often than it takes a TTL to elapse or a node to be marked as
// failed.
func TestElectionsDoNotExtendSessions(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	const ttl = 10 * time.Second
	for name, elect := range map[string]func(c *Cluster, leader string){
		"transfers": func(c *Cluster, leader string) {
			time.Sleep(700 * time.Millisecond)
			_ = c.Node(leader).TransferLeader(context.Background(), "default", "") // the next round repeats it
		},
		"restarts": func(c *Cluster, leader string) {
			time.Sleep(3 * time.Second)
			c.Kill(leader)
			c.Start(leader)
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{})
				c.awaitLevel("a", kv.LatestLevel())
				for _, s := range []kv.Session{{ID: "dead", TTLValue: ttl}, {ID: "live", TTLValue: ttl}, {ID: "on a", Node: "a"}, {ID: "on a failed node", Node: "gone"}} {
					if s.Node != "" {
						s.NodeChecks = []string{"serfHealth"}
					}
					if res := c.apply("a", kv.NewSession(&s)); !res.OK {
						t.Fatalf("creating %q: %+v", s.ID, res)
					}
				}
				lived := map[string]time.Duration{}
				for start := time.Now(); time.Since(start) < 4*ttl; {
					leader := c.Leader("default")
					if _, err := c.Node(leader).RenewSession(t.Context(), "default", "live"); err != nil {
						t.Fatal(err)
					}
					for _, id := range c.sessions(leader) {
						lived[id] = time.Since(start)
					}
					elect(c, leader)
				}
				t.Log(lived)
				if got := c.sessions("a"); !slices.Equal(got, []string{"live", "on a"}) {
					t.Errorf("the sessions %q remain", got)
				}
				if lived["dead"] < 2*ttl-4*time.Second || lived["dead"] > 3*ttl || lived["on a failed node"] > 2*ttl {
					t.Errorf("the sessions were last seen after %v", lived)
				}
			})
		})
	}
}

// sessions returns the IDs of all sessions.
func (c *Cluster) sessions(via string) (ids []string) {
	c.tb.Helper()
	a, _, err := c.Node(via).Read(c.tb.Context(), "default", kv.Query{Kind: kv.QuerySessions}, node.Default)
	if err != nil {
		c.tb.Fatal(err)
	}
	for _, e := range a.Entries {
		ids = append(ids, e.Key)
	}
	return ids
}

// Time without a leader does not count against a session's TTL, and only the first renewal after an election writes to the
// log.
func TestSessionOutlastsOutage(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const ttl = 10 * time.Second
		c := New(t, Options{})
		c.awaitLevel("a", kv.LatestLevel())
		c.apply("a", kv.NewSession(&kv.Session{ID: "s", TTLValue: ttl}))
		for range 2 {
			c.Isolate("a", true)
			c.Isolate("b", true)
			time.Sleep(3 * ttl)
			c.Isolate("a", false)
			c.Isolate("b", false)
			time.Sleep(ttl / 2)
		}
		leader := c.Node(c.Leader("default"))
		renew := func(times int) (lastIndex uint64) {
			for range times {
				if _, err := leader.RenewSession(t.Context(), "default", "s"); err != nil {
					t.Fatal(err)
				}
				time.Sleep(ttl / 10)
			}
			return leader.Stores().Stores[0].Partitions[0].LastIndex
		}
		if before, after := renew(10), renew(20); after > before+1 { // the state hash may add a marker
			t.Errorf("20 renewals appended %d log entries", after-before)
		}
	})
}

// Round trips are so long that every lease has expired by the time its acknowledgement arrives. Renewals must still
// succeed.
func TestRenewalOverLongRoundTrips(t *testing.T) {
	tier.Costly(t)
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWAN(t, 3, func(cfg *node.Config) {
			cfg.Timing = node.Timing{HeartbeatTimeout: 3 * time.Second, ElectionTimeout: 3 * time.Second, LeaderLeaseTimeout: 1500 * time.Millisecond}
		})
		w.awaitLevel("a", kv.LatestLevel())
		w.apply("a", kv.NewSession(&kv.Session{ID: "s", TTLValue: time.Minute}))
		w.links.Delay(func(virtual.Way) time.Duration { return 300 * time.Millisecond })
		time.Sleep(15 * time.Second)
		for _, name := range w.Names() {
			if _, err := w.Node(name).RenewSession(t.Context(), "default", "s"); err != nil {
				t.Errorf("through %s: %v", name, err)
			}
			if err := w.Node(name).Ready(); err != nil || w.reportsPartialPartition(name) {
				t.Errorf("%s mistakes the slow links for failing ones: %v", name, err)
			}
		}
	})
}

// TestWaitingClients checks that a blocking query on a follower is woken by a change, and receives a response when its
// node stops.
func TestWaitingClients(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Leader("default")
		follower := c.Follower("default")
		index := c.Put(follower, "k", "1").Index
		ask := func(index uint64) chan error {
			done := make(chan error, 1)
			go func() {
				resp, err := c.http().Get(fmt.Sprintf("http://%s/v1/kv/k?raw&index=%d", c.Node(follower).HTTPAddr(), index))
				if err == nil {
					var body []byte
					body, err = io.ReadAll(resp.Body)
					err = errors.Join(err, resp.Body.Close())
					if resp.StatusCode != http.StatusOK || string(body) != "2" {
						err = fmt.Errorf("%s, %q", resp.Status, body)
					}
				}
				done <- err
			}()
			return done
		}
		woken := ask(index)
		index = c.Put(c.Leader("default"), "k", "2").Index
		if err := <-woken; err != nil {
			t.Error(err)
		}
		waiting := ask(index)
		Eventually(t, "the query to block", func() error {
			if c.Node(follower).Waiting() == 0 {
				return errors.New("no query is blocked")
			}
			return nil
		})
		c.Stop(follower)
		if err := <-waiting; err != nil {
			t.Errorf("blocking query on a stopping node: %v", err)
		}
	})
}
