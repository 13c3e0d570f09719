// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// countedCalls is a forward.Handler that counts its calls.
type countedCalls struct {
	serve func(forward.Kind, []byte, forward.Sink)
	n     atomic.Int32
}

func (h *countedCalls) Serve(kind forward.Kind, body []byte, to forward.Sink) {
	h.n.Add(1)
	h.serve(kind, body, to)
}

// linkTo returns a link to a handler, and a function that closes it.
func linkTo(t *testing.T, h forward.Handler) (*forward.Link, func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	link := forward.NewLink(func(context.Context) (net.Conn, error) {
		near, far := net.Pipe()
		wg.Go(func() { _ = forward.Serve(far, h) })
		return near, nil
	}, hclog.NewNullLogger())
	wg.Go(func() { link.Run(ctx) })
	return link, func() { cancel(); wg.Wait() }
}

func renewal(id string, s *kv.Session) *feature.Call {
	return &feature.Call{Method: http.MethodPut, Path: "/sessions/" + id + "/renew", Response: s}
}

func TestShortcutRenewsSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLeader(t)
		defer l.stop(t)
		l.rpc = newLeaderRPC(l.Replica)
		link, closeLink := linkTo(t, l.Replica)
		defer closeLink()
		follower, ctx := &leaderRPC{r: new(Replica)}, t.Context()
		const id = "11111111-1111-1111-1111-111111111111"
		var s kv.Session
		if done, err := follower.shortcut(ctx, new(LeaderInfo), link, renewal(id, &s)); done {
			t.Fatalf("a server that does not lead decided the call: %v", err)
		}
		l.elect()
		if done, err := follower.shortcut(ctx, new(LeaderInfo), link, renewal(id, &s)); !done || !errors.Is(err, contract.ErrNoSession) {
			t.Fatalf("an unknown session: done %v, error %v", done, err)
		}
		err := l.Propose(ctx, kv.Command{Op: kv.OpLevel, Index: kv.OpSession.Level()}, kv.NewSession(&kv.Session{ID: id, Node: "a", TTL: "1m", TTLValue: time.Minute}))
		if err != nil {
			t.Fatal(err)
		}
		if done, err := follower.shortcut(ctx, new(LeaderInfo), link, renewal(id, &s)); !done || err != nil || s.ID != id || s.TTLValue != time.Minute {
			t.Fatalf("done %v, error %v, session %+v", done, err, s)
		}
		l.holdBack(func(any) bool { return true })
		time.Sleep(3 * ledLease / 4)
		if done, err := follower.shortcut(ctx, new(LeaderInfo), link, renewal(id, &s)); done {
			t.Fatalf("a leader without a read lease decided the call: %v", err)
		}
	})
}

func TestShortcutPauses(t *testing.T) {
	for name, serve := range map[string]func(forward.Kind, []byte, forward.Sink){
		"a silent connection": func(forward.Kind, []byte, forward.Sink) {},
		"an older leader": func(_ forward.Kind, body []byte, to forward.Sink) {
			reply := forward.RouteReply(http.StatusOK, nil)
			if _, _, err := forward.DecodeRead(body); err != nil {
				reply = &forward.Reply{Outcome: forward.Refused, Text: err.Error()}
			}
			to.Send(reply)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &countedCalls{serve: serve}
				link, closeLink := linkTo(t, h)
				defer closeLink()
				follower := &leaderRPC{r: new(Replica)}
				for round := range int32(2) {
					start := time.Now()
					for range 3 {
						if done, err := follower.shortcut(t.Context(), new(LeaderInfo), link, renewal("s", new(kv.Session))); done {
							t.Fatalf("the call is done: %v", err)
						}
					}
					if took, n := time.Since(start), h.n.Load(); took > shortcutTimeout || n != round+1 {
						t.Fatalf("round %d took %v, and the leader has received %d calls", round, took, n)
					}
					time.Sleep(shortcutPause)
				}
			})
		})
	}
}

func TestShortcutSurvivesAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newTestLeader(t)
		defer l.stop(t)
		l.rpc = newLeaderRPC(l.Replica)
		var calls atomic.Int32
		l.rpc.server.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			calls.Add(1)
			panic("a faulty route")
		})
		link, closeLink := linkTo(t, l.Replica)
		defer closeLink()
		l.elect()
		follower := &leaderRPC{r: new(Replica)}
		for want := range int32(2) {
			if done, err := follower.shortcut(t.Context(), new(LeaderInfo), link, renewal("s", new(kv.Session))); done || calls.Load() != want+1 {
				t.Fatalf("done %v, error %v, after %d calls of the route", done, err, calls.Load())
			}
		}
	})
}
