// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

func TestWriteOnAnyNodeReadOnAny(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		c.Leader("default")
		for _, via := range c.Names() {
			c.Put(via, "k/"+via, "v"+via)
			for _, at := range c.Names() {
				for _, how := range []node.Consistency{node.Default, node.Consistent} {
					if got := c.Get(at, "k/"+via, how); got != "v"+via {
						t.Errorf("written through %s, read from %s with consistency %d: %q", via, at, how, got)
					}
				}
			}
		}
		for _, at := range c.Names() { // followers learn of the last write a little later
			Eventually(t, "a stale read of the last write", func() error {
				if got := c.Get(at, "k/c", node.Stale); got != "vc" {
					return fmt.Errorf("node %s has %q", at, got)
				}
				return nil
			})
		}
	})
}

func TestLargeValue(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		big := strings.Repeat("x", kv.MaxValueBytes)
		c.Put(c.Follower("default"), "big", big)
		var wg sync.WaitGroup // concurrent writes queue up, but two do not fit in one entry
		for i := range 4 {
			wg.Go(func() { c.Put(c.Names()[i%3], fmt.Sprint("big", i), big) })
		}
		wg.Wait()
		for _, at := range c.Names() {
			if got := c.Get(at, "big3", node.Default); got != big {
				t.Errorf("node %s: %d bytes came back", at, len(got))
			}
		}
	})
}

// TestWritesAcrossElection stops, kills or isolates the leader while clients increment counters with check-and-set
// through the followers. No increment may fail, and each must be applied exactly once.
func TestWritesAcrossElection(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		stop func(c *Cluster, leader string)
	}{
		{"stop", func(c *Cluster, l string) { c.Stop(l); c.LeaderOther("default", l); c.Start(l) }},
		{"kill", func(c *Cluster, l string) { c.Kill(l); c.LeaderOther("default", l); c.Start(l) }},
		{"cut off", func(c *Cluster, l string) {
			c.Isolate(l, true)
			c.LeaderOther("default", l)
			c.Isolate(l, false)
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{})
				leader := c.Leader("default")
				stop := make(chan struct{})
				var wg sync.WaitGroup
				counts := make([]int, 6)
				for i := range counts {
					via := c.Names()[i%3]
					if via == leader {
						via = c.Follower("default") // the leader is about to be taken down
					}
					n := c.Node(via)
					wg.Go(func() { counts[i] = increment(t, n, fmt.Sprint("counter", i), stop) })
				}
				tc.stop(c, leader)
				c.Leader("default")
				close(stop)
				wg.Wait()
				total := 0
				for i, want := range counts {
					total += want
					if got := c.Get(leader, fmt.Sprint("counter", i), node.Consistent); got != fmt.Sprint(want) {
						t.Errorf("counter%d is %s, %d increments were acknowledged", i, got, want)
					}
				}
				t.Logf("%d increments", total)
			})
		})
	}
}

// increment increments a key with check-and-set until stop is closed, and returns the count. It is the key's only
// writer, so a failed check-and-set means that a write was applied twice.
func increment(t *testing.T, n *node.Node, key string, stop <-chan struct{}) int {
	index := uint64(0)
	for i := 1; ; i++ {
		select {
		case <-stop:
			return i - 1
		default:
		}
		res, err := n.Apply(context.Background(), "default", kv.Command{Op: kv.OpCAS, Key: key, Index: index, Value: []byte(fmt.Sprint(i))})
		if err != nil || !res.OK {
			t.Errorf("increment %d of %s: %+v, %v", i, key, res, err)
			return i - 1
		}
		index = res.Index
	}
}

func TestNoLeader(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(c *node.Config) { c.RetryWindow = 300 * time.Millisecond }})
		leader := c.Leader("default")
		c.Put(leader, "k", "v")
		for _, name := range c.Names() {
			if name != leader {
				c.Kill(name)
			}
		}
		n := c.Node(leader)
		Eventually(t, "the leader to step down", func() error {
			if addr, _ := n.LeaderAddress("default"); addr != "" {
				return errors.New(addr)
			}
			return nil
		})
		begun := time.Now()
		_, err := n.Apply(t.Context(), "default", kv.Command{Op: kv.OpPut, Key: "k", Value: []byte("w")})
		if !errors.Is(err, node.ErrNoLeader) {
			t.Errorf("a write: %v", err)
		}
		_, _, err = n.Read(t.Context(), "default", kv.Query{Kind: kv.QueryGet, Key: "k"}, node.Default)
		if !errors.Is(err, node.ErrNoLeader) {
			t.Errorf("a read: %v", err)
		}
		if took := time.Since(begun); took != 600*time.Millisecond {
			t.Errorf("both took %v, the window is 300ms each", took)
		}
		if got := c.Get(leader, "k", node.Stale); got != "v" {
			t.Errorf("a stale read: %q", got)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := n.Apply(ctx, "default", kv.Command{Op: kv.OpPut, Key: "k"}); !errors.Is(err, context.Canceled) {
			t.Errorf("a write with a canceled context: %v", err)
		}
	})
}

// TestLostResponse loses the response to a write that the leader has applied. The node retries the write, and the client
// must receive the result of the first attempt. Without the state machine's lookup of earlier results, the
// check-and-set returns false and the put advances the index twice.
func TestLostResponse(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		via := c.Follower("default")
		before := c.Put(via, "warm", "") // establishes the forwarding connection
		c.net.dropNextResponse(via)
		res, err := c.Node(via).Apply(t.Context(), "default", kv.Command{Op: kv.OpCAS, Key: "once", Value: []byte("v")})
		if err != nil || !res.OK {
			t.Errorf("a cas whose first response was lost: %+v, %v", res, err)
		}
		c.net.dropNextResponse(via)
		res = c.Put(via, "k", "v")
		if c.net.dropPending(via) {
			t.Fatal("no response was lost")
		}
		if want := before.Index + 2; res.Index != want {
			t.Errorf("the put has index %d, want %d", res.Index, want)
		}
		if got := c.Put(via, "k", "w").Index; got != res.Index+1 {
			t.Errorf("the next put has index %d after %d: something was applied twice", got, res.Index)
		}
	})
}

// TestSharedEntry checks that concurrent puts of one key share log entries: while the first is in flight, the others
// queue up and are batched.
func TestSharedEntry(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 1, Configure: func(c *node.Config) { c.Timing.EntriesInFlight = 1 }})
		leader := c.Leader("default")
		n := c.Node(leader)
		before := n.Stores().Stores[0].Partitions[0].LastIndex
		const clients = 64
		indexes := make([]uint64, clients)
		var wg sync.WaitGroup
		for i := range clients {
			wg.Go(func() { indexes[i] = c.Put(leader, "k", fmt.Sprint(i)).Index })
		}
		wg.Wait()
		entries := n.Stores().Stores[0].Partitions[0].LastIndex - before
		if entries >= clients {
			t.Fatalf("%d puts took %d entries: none were shared", clients, entries)
		}
		seen := make(map[uint64]bool)
		last := uint64(0)
		for _, i := range indexes {
			if seen[i] {
				t.Fatalf("two puts have the ModifyIndex %d", i)
			}
			seen[i] = true
			last = max(last, i)
		}
		cas := func(i uint64) bool {
			res, err := n.Apply(t.Context(), "default", kv.Command{Op: kv.OpCAS, Key: "k", Index: i, Value: []byte("cas")})
			if err != nil {
				t.Fatal(err)
			}
			return res.OK
		}
		for i := range seen {
			if i != last && cas(i) {
				t.Errorf("cas on ModifyIndex %d succeeded, the last one is %d", i, last)
			}
		}
		if !cas(last) {
			t.Errorf("cas on the last ModifyIndex, %d, failed", last)
		}
		t.Logf("%d puts in %d entries", clients, entries)
	})
}

// A setting that is changed through a node is visible on that node when the call returns. The test fails if a follower
// does not wait until it has applied the change.
func TestSettingsReadYourWrites(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		through := c.Follower("default")
		for i := range 20 {
			value := fmt.Sprintf("%ds", 30+i)
			res, err := c.Node(through).Apply(t.Context(), "default", kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.MaxSyncDuration: &value}})
			if err != nil || res.Code != kv.CodeOK {
				t.Fatalf("%+v, %v", res, err)
			}
			if got := c.Node(through).Settings().Settings[settings.MaxSyncDuration]; got != value {
				t.Fatalf("%s, after it was set to %s", got, value)
			}
		}
	})
}
