// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

type withoutACLs struct{ Access }

func (withoutACLs) On() (on, allows bool) { return false, true }

// A keyFixture is a publisher without goroutines, whose test calls session.update.
type keyFixture struct {
	*Publisher
	t *testing.T
}

func newKeyFixture(t *testing.T, level uint64) keyFixture {
	f := keyFixture{newPublisher(), t}
	f.cfg.Access = withoutACLs{}
	f.mu.stop = func() {}
	f.apply(kv.Command{Op: kv.OpLevel, Index: level})
	return f
}

func (f keyFixture) apply(commands ...kv.Command) {
	if _, err := f.cfg.Replica.State().Apply(kv.AppendBatch(nil, commands...)); err != nil {
		f.t.Fatal(err)
	}
}

func (f keyFixture) fill(prefix string, keys, bytes int) (names []string) {
	var commands []kv.Command
	for i := range keys {
		names = append(names, fmt.Sprint(prefix, i))
		commands = append(commands, kv.Command{Op: kv.OpPut, Key: names[i], Value: make([]byte, bytes)})
	}
	f.apply(commands...)
	return names
}

func (f keyFixture) update(s *session) *viewproto.Update {
	u, err := s.update(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	s.keys.sending = nil
	return u
}

func (f keyFixture) connect(kind viewproto.Kind, names ...string) *session {
	s := newSession(f.Publisher, nil)
	for id, name := range names {
		s.mu.pending = append(s.mu.pending, viewproto.Request{Op: viewproto.Subscribe, ID: uint64(id), Topic: viewproto.NewTopic(kind, name)})
	}
	f.update(s)
	return s
}

// It fails if a change reloads its prefix, or visits other topics.
func TestKeyChangeCostsItsOwnSize(t *testing.T) {
	allocations := func(size int) float64 {
		f := newKeyFixture(t, kv.LatestLevel())
		f.fill("app/", size, 10)
		s := f.connect(viewproto.Prefix, append(f.fill("other/", size, 10), "app/")...)
		flags := uint64(0)
		return testing.AllocsPerRun(10, func() {
			flags++
			f.apply(kv.Command{Op: kv.OpPut, Key: "app/1", Flags: flags})
			if changes := f.update(s).Keys.Changes; len(changes) != 1 || len(changes[0].Delta) > 20 {
				t.Fatalf("%+v", changes)
			}
		})
	}
	small := allocations(10)
	if large := allocations(1000); large > small+20 { // the tree of keys is deeper
		t.Errorf("a change takes %v allocations, and %v with 100 times the keys and topics", small, large)
	}
}

func TestKeySubscriptionsFitTheirCharge(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	f := newKeyFixture(t, kv.LatestLevel())
	names := f.fill("config/", 1000, 500)
	before := heap()
	s := f.connect(viewproto.Key, names...)
	each := (heap() - before) / int64(len(names))
	t.Logf("%d bytes for each", each)
	if each > keySubscriptionBytes {
		t.Errorf("a subscription with its own topic holds %d bytes", each)
	}
	f.leave(s)
	if r := &f.keys.mu; r.topics.Len() != 0 || r.bytes != 0 || f.mu.toKeys != 0 || s.mu.charged != 0 {
		t.Errorf("%d topics with %d bytes, %d subscriptions and a charge of %d remain", r.topics.Len(), r.bytes, f.mu.toKeys, s.mu.charged)
	}
}

func TestKeyLimits(t *testing.T) {
	const room = 10 << 10
	for name, test := range map[string]struct {
		occupy func(keyFixture, *session)
		excess int
	}{
		"topic":      {func(keyFixture, *session) {}, viewproto.MaxKeyListBytes},
		"connection": {func(_ keyFixture, s *session) { s.keys.bytes += s.keyRoom() - room }, room},
		"server":     {func(f keyFixture, _ *session) { f.keys.mu.bytes += maxKeyBytes - room }, room},
	} {
		t.Run(name, func(t *testing.T) {
			f := newKeyFixture(t, kv.LatestLevel())
			s := f.connect(viewproto.Prefix, "large/", "small/")
			test.occupy(f, s)
			f.fill("large/", 32, test.excess/32)
			if u := f.update(s); len(u.Ended) != 1 || len(u.Closed) != 1 || len(u.Keys.Changes) != 0 {
				t.Errorf("after growth: %+v", u)
			}
			f.fill("small/", 1, 1)
			s.mu.pending = []viewproto.Request{{Op: viewproto.Subscribe, ID: 9, Topic: viewproto.NewTopic(viewproto.Prefix, "large/")}}
			if u := f.update(s); len(u.Ended) != 1 || len(u.Keys.Changes) != 1 || f.keys.mu.topics.Len() != 1 {
				t.Errorf("after a new subscription: %+v", u)
			}
		})
	}
}

// Below level 12, an eviction raises the index of every prefix.
func TestRefreshFollowsEvictions(t *testing.T) {
	tier.Need(t, tier.Long) // it deletes 66,000 keys
	f := newKeyFixture(t, formatlevel.V11)
	s := f.connect(viewproto.Prefix, "quiet/")
	for round := range 66 {
		var deletions []kv.Command
		for _, key := range f.fill(fmt.Sprint("busy/", round, "/"), 1000, 0) {
			deletions = append(deletions, kv.Command{Op: kv.OpDelete, Key: key})
		}
		f.apply(deletions...)
		if changes := f.update(s).Keys.Changes; len(changes) > 0 {
			t.Fatalf("deletions elsewhere sent %+v", changes)
		}
	}
	s.mu.pending = []viewproto.Request{{Op: viewproto.Refresh}}
	want := f.cfg.Replica.State().Keyspace().Index("quiet/")
	if changes := f.update(s).Keys.Changes; len(changes) != 1 || changes[0].Index != want || changes[0].Delta != nil {
		t.Errorf("got %+v, want the index %d", changes, want)
	}
}

func TestNodeClockAllowsForDrift(t *testing.T) {
	start := time.Now()
	later := start.Add(1200 * time.Millisecond)
	if got := (nodeClock{7, start}).atLeast(later); got != 1_000_007 {
		t.Errorf("got %d", got)
	}
	if got := (nodeClock{}).atLeast(later); got != 0 {
		t.Errorf("got %d without a ping", got)
	}
}

func TestLargestTopicMakesWay(t *testing.T) {
	for name, need := range map[string]func(keyFixture) *session{
		"a topic grows": func(f keyFixture) *session {
			s := f.connect(viewproto.Prefix, "small/")
			f.fill("small/", 1, 40<<10)
			return s
		},
		"a new topic": func(f keyFixture) *session {
			f.fill("small/", 1, 40<<10)
			return f.connect(viewproto.Prefix, "small/")
		},
	} {
		f := newKeyFixture(t, kv.LatestLevel())
		f.keys.ledger = budget.New(budget.Cost{Bytes: 2 << 20}, nil)
		var sessions []*session
		for i := range 4 {
			sessions = append(sessions, f.connect(viewproto.Prefix, f.fill(fmt.Sprint("large", i), 1, (250-i)<<10)...))
		}
		for i, s := range append(sessions, need(f)) {
			f.update(s)
			if ended := len(s.keys.subscriptions) == 0; ended != (i == 0) {
				t.Errorf("%s: subscription %d has ended: %t", name, i, ended)
			}
		}
	}
}

// A topic that is loaded and then dropped would be hashed again at each retry of each client node.
func TestTopicIsMeasuredBeforeItIsLoaded(t *testing.T) {
	f := newKeyFixture(t, kv.LatestLevel())
	f.fill("k", 100, 50)
	keys := f.cfg.Replica.State().Keyspace()
	for _, kind := range []viewproto.Kind{viewproto.Key, viewproto.Prefix, viewproto.Names} {
		scope := keyScope{Topic: viewproto.NewTopic(kind, "k1")}
		needed := newKeyTopic(scope, nil).next(keys, 0).memory()
		for _, room := range []int{needed - 1, needed} {
			version := f.keys.attach(&keyFeed{}, scope, nil, room)
			if loaded := version.content != nil; loaded != (room == needed) {
				t.Errorf("kind %v needs %d bytes, and was loaded into %d: %t", kind, needed, room, loaded)
			}
		}
	}
}

// The prefix shrinks after its refusal, so it is accepted exactly if it is measured again.
func TestRefusedTopicIsRemembered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newKeyFixture(t, kv.LatestLevel())
		scope := keyScope{Topic: viewproto.NewTopic(viewproto.Prefix, "k")}
		for i, step := range []struct {
			after    time.Duration
			bytes    int
			accepted bool
		}{{0, 20 << 10, false}, {refusalTime / 2, 1, false}, {refusalTime / 2, 1, true}} {
			time.Sleep(step.after)
			f.fill("k", 1, step.bytes)
			version := f.keys.attach(&keyFeed{}, scope, nil, 10<<10)
			if accepted := version.content != nil; accepted != step.accepted {
				t.Fatalf("step %d: accepted = %t", i, accepted)
			}
		}
	})
}

// Otherwise a client node's subscriptions would take quadratic time. A visit would restore the version that the test removes.
func TestSubscriptionVisitsNoOtherFeed(t *testing.T) {
	f := newKeyFixture(t, kv.LatestLevel())
	s := f.connect(viewproto.Service, "old")
	old := s.subscriptions[0]
	old.version = nil
	s.mu.pending = []viewproto.Request{{Op: viewproto.Subscribe, ID: 1, Topic: viewproto.NewTopic(viewproto.Service, "new")}}
	if u := f.update(s); len(u.Grants) != 1 || old.version != nil {
		t.Errorf("the grants are %v, and the other feed was visited: %t", u.Grants, old.version != nil)
	}
}
