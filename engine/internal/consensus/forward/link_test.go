// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

type notLeader struct{}

func (notLeader) Serve(_ Kind, _ []byte, to Sink) { to.Send(&Reply{Outcome: NotLeader}) }

// farEnd is the peer of a link. While refuse is set it closes each new connection immediately, like a partition that is
// shutting down.
type farEnd struct {
	t  *testing.T
	wg sync.WaitGroup

	mu     sync.Mutex
	refuse bool
}

func (p *farEnd) dial(context.Context) (net.Conn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ours, theirs := net.Pipe()
	if p.refuse {
		return ours, theirs.Close()
	}
	p.wg.Go(func() { _ = Serve(theirs, notLeader{}) })
	return ours, nil
}

func (p *farEnd) set(refuse bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refuse = refuse
}

// lateHook is a context with a slow AfterFunc. It delays the rest of Link.serve until the connection's reader has
// exited.
type lateHook struct{ context.Context }

func (lateHook) Value(any) any { return nil } // hides the wrapped context from package context

func (lateHook) AfterFunc(func()) func() bool {
	time.Sleep(time.Second)
	return func() bool { return true }
}

// ask sends a read and returns its outcome, or 0 on timeout.
func ask(t *testing.T, l *Link) Outcome {
	t.Helper()
	c := new(Calls).get(KindRead, time.Minute)
	c.body = append(c.body, 1, 0, 0)
	if _, err := l.Send(c); err != nil {
		t.Fatal(err)
	}
	select {
	case <-c.Done:
		return c.Reply.Outcome
	case <-c.Deadline.C:
		return 0
	}
}

// A connection that dies before the link has installed it is discarded, and the next call dials again.
func TestLinkOutlivesARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p := &farEnd{t: t, refuse: true}
		l := NewLink(p.dial, hclog.NewNullLogger())
		p.wg.Go(func() { l.Run(lateHook{ctx}) })
		if got := ask(t, l); got != Unknown {
			t.Errorf("call on a refused connection: outcome %d, want Unknown", got)
		}
		p.set(false)
		if got := ask(t, l); got != NotLeader {
			t.Errorf("call after the peer recovered: outcome %d, want NotLeader", got)
		}
		cancel()
		l.mu.Lock()
		_ = l.mu.out.conn.Close() // lateHook does not close it
		l.mu.Unlock()
		p.wg.Wait()
	})
}

// Every call gets a reply, even if more bytes are parked than a connection's queue holds.
func TestParkedBeyondTheQueue(t *testing.T) {
	l := NewLink(nil, hclog.NewNullLogger())
	const n = contract.MaxQueuedBytes>>20 + 3
	var parked []*Call
	for range n {
		c := new(Calls).get(KindApply, time.Minute)
		c.body = make([]byte, 1<<20)
		if _, err := l.Send(c); err != nil {
			t.Fatal(err)
		}
		parked = append(parked, c)
	}
	l.connect(newOutbox(nil)) // queues, and writes nothing
	l.disconnect()
	busy := 0
	for _, c := range parked {
		if <-c.Done; c.Reply.Outcome == Busy {
			busy++
		}
	}
	if busy == 0 || busy == n {
		t.Errorf("%d of %d calls got Busy, want some but not all", busy, n)
	}
}

// Only concurrent callers yield to each other, including the first one after their replies have arrived together.
func TestSendMode(t *testing.T) {
	l := NewLink(nil, hclog.NewNullLogger())
	for i, step := range []struct {
		inFlight uint64
		want     sendMode
	}{{0, directly}, {0, directly}, {1, afterYield}, {2, afterYield}, {0, afterYield}, {0, directly}} {
		clear(l.mu.calls)
		for id := range step.inFlight {
			l.mu.calls[id] = new(Call)
		}
		if got := l.sendModeLocked(); got != step.want {
			t.Errorf("call %d with %d in flight has mode %d, want %d", i, step.inFlight, got, step.want)
		}
	}
}
