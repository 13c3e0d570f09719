// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// testLeader serves lists from a state machine.
type testLeader struct{ machine *kv.StateMachine }

func (l *testLeader) Serve(_ Kind, body []byte, to Sink) {
	q, _, _ := DecodeRead(body)
	to.Send(&Reply{Outcome: OK, Scan: l.machine.Scan(q)})
}

func leading(t *testing.T, keys, valueBytes int) *testLeader {
	t.Helper()
	p := &testLeader{kv.New()}
	for i := range keys {
		write(t, p, fmt.Sprintf("a/%04d", i), bytes.Repeat([]byte{byte(i)}, valueBytes))
	}
	return p
}

// testFollower forwards reads over one link.
type testFollower struct {
	link  *Link
	calls Calls
}

func follower(t *testing.T, serve func(net.Conn)) *testFollower {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	l := NewLink(func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		wg.Go(func() { serve(theirs) })
		return ours, nil
	}, hclog.NewNullLogger())
	wg.Go(func() { l.Run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	return &testFollower{link: l}
}

func (f *testFollower) send(ctx context.Context, c *Call) (Reply, error) {
	id, err := f.link.Send(c)
	if err != nil {
		return Reply{}, err
	}
	select {
	case <-c.Done:
		return c.Reply, nil
	case <-ctx.Done():
		f.link.Forget(id)
		return Reply{}, ctx.Err()
	}
}

func (f *testFollower) list(ctx context.Context, q kv.Query, page func(kv.Answer) error) error {
	r, err := f.send(ctx, f.calls.Read(&q, contract.Default, time.Minute))
	if err != nil {
		return err
	}
	return r.Pages(ctx, page)
}

func write(t *testing.T, p *testLeader, key string, value []byte) {
	t.Helper()
	if _, err := p.machine.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpPut, Key: key, Value: value})); err != nil {
		t.Fatal(err)
	}
}

// same compares the encodings of two answers, because cmp takes seconds at this size.
func same(a, b kv.Answer) bool {
	return bytes.Equal(kv.AppendAnswer(nil, &a), kv.AppendAnswer(nil, &b))
}

var listA = kv.Query{Kind: kv.QueryList, Key: "a/"}

// A forwarded list is a point-in-time snapshot despite concurrent writes, and every page respects the size limit.
func TestListInPages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := leading(t, 200, 10_000)
		n := follower(t, func(conn net.Conn) { _ = Serve(conn, leader) })
		for _, q := range []kv.Query{listA, {Kind: kv.QueryKeys, Key: "a/"}, {Kind: kv.QueryKeys, Key: "a/", Separator: "1"}, {Kind: kv.QueryList, Key: "none"}} {
			want := leader.machine.Read(q)
			var got kv.Answer
			pieces := 0
			err := n.list(t.Context(), q, func(a kv.Answer) error {
				pieces++
				size := 0
				for _, e := range a.Entries {
					size += len(e.Value)
				}
				if size > pageBytes || pieces == 1 && size > firstPageBytes {
					t.Errorf("page %d has %d bytes", pieces, size)
				}
				got.Found, got.Index = a.Found, a.Index
				got.Entries, got.Keys = append(got.Entries, a.Entries...), append(got.Keys, a.Keys...)
				write(t, leader, fmt.Sprintf("a/%04d", 200-pieces), []byte("later"))
				return nil
			})
			if err != nil || !same(want, got) {
				t.Errorf("%+v: %v; %d entries and %d keys, want %d and %d", q, err, len(got.Entries), len(got.Keys), len(want.Entries), len(want.Keys))
			}
		}
	})
}

// The leader releases a list whose client has disconnected, even before the first page.
func TestListLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := leading(t, 200, 10_000)
		var served *serverConn
		n := follower(t, func(conn net.Conn) {
			served = newServerConn(leader, conn)
			_ = served.run()
		})
		gone := errors.New("the client left")
		if err := n.list(t.Context(), listA, func(kv.Answer) error { return gone }); !errors.Is(err, gone) {
			t.Fatal(err)
		}
		synctest.Wait()
		if l := len(served.lists.mu.waiting); l != 0 {
			t.Errorf("%d lists remain open after the client left after the first page", l)
		}
		for range listWorkers {
			served.lists.workers <- struct{}{} // stall the leader
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := n.list(ctx, listA, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		for range listWorkers {
			<-served.lists.workers
		}
		synctest.Wait()
		if l := len(served.lists.mu.waiting); l != 0 {
			t.Errorf("%d lists remain open after the client left before the first page", l)
		}
	})
}

// If the connection to the leader is lost during a list, the reader gets an error instead of a truncated result.
func TestListOfLostLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := leading(t, 200, 10_000)
		var conn net.Conn
		n := follower(t, func(c net.Conn) { conn = c; _ = Serve(c, leader) })
		pieces := 0
		err := n.list(t.Context(), listA, func(kv.Answer) error {
			if pieces++; pieces == 2 {
				return conn.Close()
			}
			return nil
		})
		if pieces != 2 || !errors.Is(err, contract.ErrCutOff) {
			t.Errorf("after %d pages: %v", pieces, err)
		}
	})
}

// If the leader stops responding but the connection stays open, every reader fails within pageTimeout, regardless of
// the number of readers.
func TestListOfSilentLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := leading(t, 200, 10_000)
		var served *serverConn
		n := follower(t, func(conn net.Conn) {
			served = newServerConn(leader, conn)
			_ = served.run()
		})
		const readers = 3 * maxPagesInFlight
		begun := time.Now()
		ended := make(chan error, readers)
		silent := make(chan struct{}) // closed once every reader has its first page
		for range readers {
			go func() {
				ended <- n.list(t.Context(), listA, func(kv.Answer) error {
					<-silent
					return nil
				})
			}()
		}
		synctest.Wait()
		for range listWorkers {
			served.lists.workers <- struct{}{}
		}
		close(silent)
		for range readers {
			if err := <-ended; !errors.Is(err, contract.ErrCutOff) || !errors.Is(err, errPageTimeout) {
				t.Error(err)
			}
		}
		if took := time.Since(begun); took > pageTimeout {
			t.Errorf("the last reader returned after %v", took)
		}
		for range listWorkers {
			<-served.lists.workers
		}
	})
}

// A slow peer receives every reply, however many are queued, and a short reply waits for at most one queued long reply.
func TestAnswersAreNotDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := leading(t, 0, 0)
		ours, theirs := net.Pipe()
		s := newServerConn(p, theirs)
		go func() { _ = s.run() }()
		const long = contract.MaxQueuedBytes/kv.MaxValueBytes + 10
		value := make([]byte, kv.MaxValueBytes)
		for i := range long {
			s.reply(uint64(i), KindRead, &Reply{Outcome: OK, Answer: kv.Answer{Found: true, Entries: []kv.Entry{{Key: "k", Value: value}}}})
			if i == 0 {
				synctest.Wait() // it is being written
			}
		}
		s.reply(long, KindApply, &Reply{Outcome: OK, Result: kv.Result{Index: 1, OK: true}})
		r := bufio.NewReader(ours)
		var order []uint64
		for len(order) <= long {
			b, err := peernet.ReadFrame(r, nil)
			if err != nil {
				t.Fatalf("after %d of %d answers: %v", len(order), long+1, err)
			}
			for len(b) > 0 {
				var id uint64
				if id, _, _, b, err = nextReply(b); err != nil {
					t.Fatal(err)
				}
				order = append(order, id)
			}
		}
		if at := slices.Index(order, long); at > 2 {
			t.Errorf("the short answer came after %d long ones", at)
		}
		_ = ours.Close()
	})
}
