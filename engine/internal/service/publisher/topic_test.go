// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/sorted"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists/liststest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A receiver is a feed with what its client node holds.
type receiver struct {
	feed

	lastStream uint64
	held       map[uint64]*viewproto.List // by stream
}

func newReceiver(t *topic, tokens []*acl.Identity) *receiver {
	s := &receiver{feed: feed{topic: t, subscriptions: map[uint64]*subscription{}}, held: map[uint64]*viewproto.List{}}
	for i, who := range tokens {
		s.subscriptions[uint64(i)] = &subscription{subscriber: subscriber{who: who}}
	}
	return s
}

func (s *receiver) update(t *testing.T, c kv.Catalog) {
	var u viewproto.Update
	s.version = s.topic.at(c)
	s.publish(&u, &s.lastStream)
	for _, change := range u.Changes {
		if change.Delta == nil {
			continue
		}
		list, err := viewproto.Apply(cmp.Or(s.held[change.Stream], viewproto.Empty), change.Delta)
		if err != nil || list.Digest != change.Digest {
			t.Fatalf("a delta does not produce its list: %v", err)
		}
		s.held[change.Stream] = list
	}
}

// Subscribers skip versions, and their tokens see the same instances at some times and different ones at others. The test fails
// if version.selection continues a selection without comparing the masks.
func TestStreamsEqualListsFromScratch(t *testing.T) {
	for seed, nodes := range []int{4, 12, 120} {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		catalog := liststest.New(t, nodes)
		tokens := catalog.Tokens()
		web := &topic{name: viewproto.NewTopic(viewproto.Service, "web")}
		subscribers := []*receiver{newReceiver(web, tokens), newReceiver(web, tokens[2:]), newReceiver(web, tokens[:3])}
		for step := range 100 {
			catalog.Change(random)
			s := subscribers[random.IntN(len(subscribers))]
			s.update(t, catalog.Catalog())
			all := catalog.Catalog().Instances("web", nil, nil)
			for id, sub := range s.subscriptions {
				var visible []sorted.Entry[*viewproto.Item]
				for _, one := range all {
					if sub.who.May(aclrules.Node, one.Node.Name(), aclrules.Read) && sub.who.May(aclrules.Service, one.Service.Name(), aclrules.Read) {
						visible = append(visible, sorted.Entry[*viewproto.Item]{Key: one.Key, Value: viewproto.NewItem(&one)})
					}
				}
				got := s.held[sub.grant.Stream]
				want := viewproto.Empty.Next(viewproto.Empty.Items.With(visible))
				if got.Digest != want.Digest || got.Bytes != want.Bytes || sub.grant.Hidden != (len(visible) < len(all)) {
					t.Fatalf("seed %d, step %d, token %d: got %d instances, want %d; %+v", seed, step, id, got.Items.Len(), len(visible), sub.grant)
				}
			}
		}
	}
}

// It covers both ends of the connection, and fails if lists.List.At ignores the journal.
func TestWorkFollowsTheChange(t *testing.T) {
	liststest.CheckWork(t, func(catalog *liststest.Catalog) func() {
		s := newReceiver(&topic{name: viewproto.NewTopic(viewproto.Service, "web")}, catalog.Tokens())
		return func() { s.update(t, catalog.Catalog()) }
	})
}

func TestOnlyTouchedTopicsAreAnnounced(t *testing.T) {
	p := newPublisher()
	s := newSession(p, nil)
	web := p.subscribe(s, viewproto.NewTopic(viewproto.Service, "web"))
	p.subscribe(s, viewproto.NewTopic(viewproto.Service, "db"))
	p.subscribe(s, viewproto.NewTopic(viewproto.Node, "n0"))
	catalog := liststest.New(t, 3)
	before := catalog.Catalog().Position()
	catalog.Replace(0)
	if got := p.changedTopics(catalog.Catalog(), before); !slices.Equal(got, []*topic{web}) {
		t.Errorf("%d topics have changed, want only web", len(got))
	}
}

// An interruptedServer calls a function before it next resolves a token.
type interruptedServer struct {
	server

	interrupt func()
}

func (s *interruptedServer) Holder(ctx context.Context, hash string) (*acl.Identity, error) {
	if interrupt := s.interrupt; interrupt != nil {
		s.interrupt = nil
		interrupt()
	}
	return s.server.Holder(ctx, hash)
}

// A policy changes after an update has read the instances. The test fails with maxAttempts = 1.
func TestNewPermissionsArriveWithTheirIndex(t *testing.T) {
	catalog := liststest.New(t, 3)
	catalog.SetToken("app", `node_prefix "" { policy = "read" } service "web" { policy = "read" }`)
	backend := &interruptedServer{server: server{state: catalog.StateMachine}}
	s := newSession(New(Config{Replica: backend, Access: backend, Closed: func() error { return nil }}), nil)
	s.mu.pending = []viewproto.Request{subscribeTo("web", 1, "app")}
	update := func() viewproto.Change {
		u, err := s.update(t.Context())
		if err != nil || len(u.Changes) != 1 {
			t.Fatalf("%+v, %v", u, err)
		}
		return u.Changes[0]
	}
	before := update()
	catalog.SetToken("other", "") // it makes the session compare its tokens
	backend.interrupt = func() { catalog.SetToken("app", "") }
	after := update()
	want := catalog.Catalog().Index(kv.Query{Kind: kv.QueryService, Key: "web"})
	if after.Digest != viewproto.Empty.Digest || after.Index != want || want <= before.Index {
		t.Errorf("got %+v after index %d, want no instances at index %d", after, before.Index, want)
	}
}
