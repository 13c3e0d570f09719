// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

const (
	// largeBytes is the size above which a body or a write is large.
	largeBytes = 16 << 10
	// windowBytes limits the bytes that all clients of a lane have in flight. It is enough for two log entries, which keep
	// the leader busy.
	windowBytes = 2 << 20
	// The window grows by bytesPerMillisecond for each millisecond of the round trip to a majority, up to maxWindowBytes.
	bytesPerMillisecond = 128 << 10
	maxWindowBytes      = 8 << 20
	// freeBytes is how many bytes of small writes may be in flight before writes are accounted per client.
	freeBytes = 256 << 10
	// writeOverhead is added to the size of a write, for the work that does not depend on its size.
	writeOverhead = 1 << 10
)

// writeQueue gives each token an equal share of the writes that are in flight to the leader, within which its hosts take
// turns. Its other writes wait here, and not on the connection to the leader or in its queue, where they would delay everyone.
// They fail only if none of the token's writes has completed for maxWait.
type writeQueue struct {
	maxWait time.Duration
	free    atomic.Int64 // in flight without a flow
	extra   atomic.Int64 // added to windowBytes

	mu struct {
		sync.Mutex
		flows map[flowKey]*flow // those with a write in flight
		lanes map[lane]int64    // the number of those flows
	}
}

// A lane holds either the small or the large writes of a partition. They are separate so that, among clients that share an
// address, one's large writes do not delay another's small writes.
type lane struct {
	partition string
	large     bool
}

type flowKey struct {
	lane
	group budget.Client
}

// A flow is the writes of one group of clients in one lane.
type flow struct {
	key      flowKey
	inFlight int64
	progress time.Time // when one last completed
	// waiting is ordered by round, and then by arrival. Invariant: it is empty unless inFlight is positive.
	waiting []*waiter
	round   int                   // of the write that was admitted last
	rounds  map[budget.Client]int // of each host's last write that waits
}

// A waiter is a write that waits. A host has at most one in each round.
type waiter struct {
	client   budget.Client
	round    int
	cost     int64
	admitted chan struct{} // closed under the queue's mutex
}

// A Ticket is the permission for one write.
type Ticket struct {
	queue *writeQueue
	flow  *flow // nil for a free write
	cost  int64
}

// SetRoundTrip adapts the window of writes to the network's round trip between this server and a majority.
func (c *Controller) SetRoundTrip(trip time.Duration) {
	c.queue.extra.Store(min(trip.Milliseconds()*bytesPerMillisecond, maxWindowBytes-windowBytes))
}

// Write waits until a write of size bytes is admitted. It calls client only under load. The caller must release the ticket
// when the write has completed. The error is a *Refusal or ctx's error.
func (c *Controller) Write(ctx context.Context, partition string, size int, client func() budget.Client) (Ticket, error) {
	q := &c.queue
	t, large := Ticket{queue: q, cost: int64(size) + writeOverhead}, size > largeBytes
	if !large {
		c.gate.NoteWrite()
		if q.free.Add(t.cost) <= freeBytes {
			return t, nil
		}
		q.free.Add(-t.cost)
	}
	sender := client()
	t, err := q.wait(ctx, lane{partition, large}, sender, t.cost)
	if errors.Is(err, errStuck) {
		return t, c.ledger.Record(sender, &budget.Refusal{
			Limit: WriteQueue, Why: fmt.Sprintf("no earlier write of the same client has completed for %v, so this one was not applied", q.maxWait),
			Next: "Check the health of the cluster, or raise performance.rpc_hold_timeout",
		})
	}
	return t, err
}

// Results is like Write for a transaction whose results may have up to size bytes. Their real size cannot be charged before they
// exist, so this bounds how many are produced concurrently. The caller must release the ticket once it has charged them.
func (c *Controller) Results(ctx context.Context, size int, client budget.Client) (Ticket, error) {
	t, err := c.results.wait(ctx, lane{}, client, int64(size))
	if errors.Is(err, errStuck) {
		return t, c.ledger.Record(client, &budget.Refusal{
			Limit: Transactions, Why: fmt.Sprintf("no earlier transaction of the same client has completed for %v, so this one was not applied", c.results.maxWait),
			Next: "Check the health of the cluster, or raise performance.rpc_hold_timeout",
		})
	}
	return t, err
}

var errStuck = errors.New("the queue makes no progress")

// wait returns a ticket when it is a client's turn. The error is errStuck or ctx's.
func (q *writeQueue) wait(ctx context.Context, in lane, client budget.Client, cost int64) (Ticket, error) {
	w := &waiter{client: client, cost: cost, admitted: make(chan struct{})}
	f := q.enter(flowKey{in, client.Group()}, w)
	timeout := time.NewTimer(q.maxWait)
	defer timeout.Stop()
	for stuck := false; !stuck && ctx.Err() == nil; {
		select {
		case <-w.admitted:
			return Ticket{queue: q, flow: f, cost: cost}, nil
		case <-ctx.Done():
		case <-timeout.C:
			left := q.maxWait - q.sinceProgress(f)
			stuck = left <= 0
			timeout.Reset(left)
		}
	}
	if !q.leave(f, w) {
		return Ticket{queue: q, flow: f, cost: cost}, nil
	}
	return Ticket{}, cmp.Or(ctx.Err(), errStuck)
}

func (q *writeQueue) sinceProgress(f *flow) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(f.progress)
}

// Completed reports that the cluster has executed the request, which lets those behind it keep waiting.
func (t Ticket) Completed() {
	if t.flow != nil {
		t.queue.mu.Lock()
		defer t.queue.mu.Unlock()
		t.flow.progress = time.Now()
	}
}

// Release admits the next writes.
func (t Ticket) Release() {
	q, f := t.queue, t.flow
	if f == nil {
		q.free.Add(-t.cost)
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	f.inFlight -= t.cost
	q.admitLocked(f)
	if f.inFlight > 0 {
		return
	}
	delete(q.mu.flows, f.key)
	q.mu.lanes[f.key.lane]--
	if q.mu.lanes[f.key.lane] == 0 {
		delete(q.mu.lanes, f.key.lane)
	}
}

func (q *writeQueue) enter(key flowKey, w *waiter) *flow {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.mu.flows == nil {
		q.mu.flows, q.mu.lanes = map[flowKey]*flow{}, map[lane]int64{}
	}
	f := q.mu.flows[key]
	if f == nil {
		f = &flow{key: key, rounds: map[budget.Client]int{}}
		q.mu.flows[key] = f
		q.mu.lanes[key.lane]++
	}
	w.round = max(f.rounds[w.client], f.round) + 1
	f.rounds[w.client] = w.round
	place := sort.Search(len(f.waiting), func(i int) bool { return f.waiting[i].round > w.round })
	f.waiting = slices.Insert(f.waiting, place, w)
	q.admitLocked(f)
	return f
}

// leave removes a waiter. It returns false if the waiter was admitted in the meantime.
func (q *writeQueue) leave(f *flow, w *waiter) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	i := slices.Index(f.waiting, w)
	if i < 0 {
		return false
	}
	f.waiting = slices.Delete(f.waiting, i, i+1)
	f.forget(w)
	return true
}

// forget removes the host of a write that no longer waits, unless it has a later one.
func (f *flow) forget(w *waiter) {
	if f.rounds[w.client] == w.round {
		delete(f.rounds, w.client)
	}
}

// admitLocked admits the writes that fit the flow's share, and always one if none is in flight.
func (q *writeQueue) admitLocked(f *flow) {
	share := (windowBytes + q.extra.Load()) / q.mu.lanes[f.key.lane]
	for len(f.waiting) > 0 && (f.inFlight == 0 || f.inFlight+f.waiting[0].cost <= share) {
		w := f.waiting[0]
		f.waiting, f.round = f.waiting[1:], w.round
		f.forget(w)
		f.inFlight += w.cost
		close(w.admitted)
	}
}
