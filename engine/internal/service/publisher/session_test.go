// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// The tests of package views run a publisher with real client nodes. These cover what such a node does not do.

// A server has an empty catalog and the default policy deny.
type server struct {
	state     *kv.StateMachine
	authority acl.Authority
}

func (s *server) State() *kv.StateMachine { return s.state }

func (s *server) Catalog(context.Context, contract.Consistency) (kv.Catalog, contract.Meta, error) {
	return s.state.Catalog(), contract.Meta{KnownLeader: true}, nil
}

func (s *server) Keyspace(context.Context, string, contract.Consistency, time.Duration) (kv.Keyspace, contract.Meta, error) {
	return s.state.Keyspace(), contract.Meta{KnownLeader: true}, nil
}

func (s *server) On() (on, allows bool) { return true, false }

func (s *server) Holder(_ context.Context, hash string) (*acl.Identity, error) {
	return s.authority.ResolveHash(s.state.Catalog(), hash, false)
}

func newPublisher() *Publisher {
	s := &server{state: kv.New()}
	return New(Config{Replica: s, Access: s, Closed: func() error { return nil }})
}

func subscribeTo(service string, id uint64, secret string) viewproto.Request {
	return viewproto.Request{Op: viewproto.Subscribe, ID: id, Topic: viewproto.Topic{Kind: viewproto.Service, Name: service}, Secret: secret}
}

func TestSpellingsShareATopic(t *testing.T) {
	p := newPublisher()
	s := newSession(p, nil)
	s.mu.pending = []viewproto.Request{subscribeTo("web", 1, ""), subscribeTo("WEB", 2, "")}
	u, err := s.update(t.Context())
	if err != nil || len(u.Grants) != 2 || len(p.mu.topics) != 1 {
		t.Fatalf("%+v, %v, with %d topics", u, err, len(p.mu.topics))
	}
}

func TestUnknownTokenCreatesNoTopic(t *testing.T) {
	p := newPublisher()
	r, u := subscribeTo("web", 1, "invented"), &viewproto.Update{}
	if err := newSession(p, nil).apply(t.Context(), &r, u); err != nil || !slices.Equal(u.Ended, []uint64{1}) || len(p.mu.topics) != 0 {
		t.Fatalf("%+v, %v, with %d topics", u, err, len(p.mu.topics))
	}
}

// Every ping follows a change, and its update must reflect that change. It fails if a burst makes the publisher pause.
func TestPingsDoNotWaitInABurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPublisher()
		register := func(service string, port int) uint64 {
			cmd, err := kv.Register(&api.CatalogRegistration{Node: "n", Address: "192.0.2.1", Service: &api.NodeService{Service: service, Port: port}})
			if err == nil {
				_, err = p.cfg.Replica.State().Apply(kv.AppendBatch(nil, cmd))
			}
			if err != nil {
				t.Fatal(err)
			}
			return p.catalog().Index(kv.Query{Kind: kv.QueryService, Key: service})
		}
		ping := func(s *session) {
			if _, err := s.update(t.Context()); err != nil {
				t.Error(err)
			}
		}
		subscriber := func(service string) *session {
			s := newSession(p, nil)
			p.join(s)
			t.Cleanup(func() { p.leave(s) })
			s.mu.pending = []viewproto.Request{subscribeTo(service, 1, "")}
			ping(s)
			return s
		}
		register("db", 1)
		other, sessions := subscriber("db"), make([]*session, 20)
		for i := range sessions {
			sessions[i] = subscriber("web")
		}

		indexes := make([]uint64, len(sessions))
		start := time.Now()
		var pings sync.WaitGroup
		for i, s := range sessions {
			indexes[i] = register("web", i+1)
			pings.Go(func() { ping(s) })
			synctest.Wait()
		}
		ping(other)
		pings.Wait()
		if waited := time.Since(start); waited > 0 {
			t.Errorf("the pings waited for %v", waited)
		}
		for i, s := range sessions {
			if v := s.subscriptions[1].version; v.index < indexes[i] {
				t.Errorf("session %d has index %d, want at least %d", i, v.index, indexes[i])
			}
		}
	})
}

// The client node never reads, so the server is blocked in its first update.
func TestStalledConnectionEnds(t *testing.T) {
	for name, test := range map[string]struct {
		requests int
		drain    bool
		want     error
	}{
		"silence":           {want: os.ErrDeadlineExceeded},
		"too many requests": {requests: 2 * maxPendingBytes / requestBytes, want: os.ErrDeadlineExceeded},
		"draining":          {drain: true, want: context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				near, far := net.Pipe()
				defer near.Close()
				p, served := newPublisher(), make(chan error, 1)
				p.cfg.Ledger = budget.New(budget.Cost{}, nil)
				go func() { served <- p.Serve(ctx, far, "n") }()
				synctest.Wait()
				go func() {
					to := bufio.NewWriter(near)
					for range test.requests {
						viewproto.WriteRequest(to, &viewproto.Request{Op: viewproto.Unsubscribe})
					}
					_ = to.Flush() // the server may have closed the connection
				}()
				synctest.Wait()
				queued := p.cfg.Ledger.Usage(0).Used.Bytes - sessionBytes
				if want := min(int64(test.requests)*requestBytes, maxPendingBytes); queued < want || queued >= want+requestBytes {
					t.Errorf("%d bytes are queued, want %d", queued, want)
				}
				if test.drain {
					cancel()
				}
				if err := <-served; !errors.Is(err, test.want) || p.Status() != nil {
					t.Errorf("got %v with the status %+v, want %v", err, p.Status(), test.want)
				}
			})
		})
	}
}

// subscribeMany returns a session of a node, and how many of its n subscriptions were granted.
func subscribeMany(t *testing.T, p *Publisher, node string, n uint64) (*session, int) {
	t.Helper()
	s := newSession(p, nil)
	s.node = node
	s.holding, _ = p.cfg.Ledger.Hold(budget.Node(node), budget.View, budget.Cost{Bytes: sessionBytes}, nil)
	for id := range n {
		if err := s.apply(t.Context(), new(subscribeTo("web", id, "")), &viewproto.Update{}); err != nil {
			t.Fatal(err)
		}
	}
	return s, len(s.subscriptions)
}

func TestConnectionsOfANodeShareItsLimit(t *testing.T) {
	p := newPublisher()
	p.mu.byNode["greedy"] = maxPerNode - 3
	for _, step := range []struct {
		node string
		want int
	}{{"greedy", 2}, {"greedy", 1}, {"greedy", 0}, {"other", 2}} {
		if _, got := subscribeMany(t, p, step.node, 2); got != step.want {
			t.Errorf("%s got %d subscriptions, want %d", step.node, got, step.want)
		}
	}
}

func TestSubscriptionsAreCharged(t *testing.T) {
	p := newPublisher()
	p.cfg.Ledger = budget.New(budget.Cost{Bytes: sessionBytes + 100*subscriptionBytes}, nil)
	s, granted := subscribeMany(t, p, "n", 200)
	if granted == 0 || granted > 100 {
		t.Errorf("%d subscriptions were granted, with memory for 100", granted)
	}
	for id, f := range s.subscriptions {
		s.remove(f, id)
	}
	if used := p.cfg.Ledger.Usage(0).Used.Bytes; used != sessionBytes || len(p.mu.byNode) != 0 {
		t.Errorf("%d bytes and %v remain", used, p.mu.byNode)
	}
}
