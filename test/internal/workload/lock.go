// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// locks runs rounds in which one session holds a new key and is invalidated while two others contend for the key.
type locks struct {
	e          *epoch
	partition  string
	contenders [2]string // sessions that stay valid and never release a key
	rounds     []*lockRound
}

// invalidation is how the holder loses its session.
type invalidation string

const (
	byDestroy      invalidation = "destroy"
	byTTL          invalidation = "TTL"
	byFailedCheck  invalidation = "failed check"
	byRemovedCheck invalidation = "removed check"
	byNodeFailure  invalidation = "node failure or destroy"
	byRestore      invalidation = "restore"
)

const (
	sessionTTL = 10 * time.Second
	// clockTolerance covers the nanoseconds that Run.now adds.
	clockTolerance = time.Millisecond
)

type lockRound struct {
	key, session string
	checkID      string
	how          invalidation
	delay        time.Duration
	validUntil   time.Duration // the earliest time at which the session may be invalid
	gone         *op           // the first response that reported the session as invalid
	invalidated  bool          // the session is invalid or will expire, so the key becomes available
	wins         records[lockWin]
	explanations records[lockExplanation]
}

// lockWin is a contender's successful acquisition.
type lockWin struct {
	op
	session string
}

func (r *lockRound) won() bool { return len(r.wins.all()) > 0 }

func (r *lockRound) check() error {
	holder := fmt.Sprintf("the holder of %s (invalidation: %s) was valid until at least %.3f", r.key, r.how, r.validUntil.Seconds())
	if r.gone != nil && r.gone.ret+clockTolerance < r.validUntil {
		return fmt.Errorf("a session expired early %v: %s", r.gone, holder)
	}
	wins := r.wins.all()
	for _, w := range wins {
		switch {
		case w.ret+clockTolerance < r.validUntil:
			return fmt.Errorf("mutual exclusion is violated by the acquisition %v: %s", w.op, holder)
		case w.ret+clockTolerance < r.validUntil+r.delay:
			return fmt.Errorf("a lock delay of %v is violated by the acquisition %v: %s", r.delay, w.op, holder)
		case w.session != wins[0].session:
			return fmt.Errorf("mutual exclusion is violated: two sessions acquired %s, %v and %v", r.key, wins[0].op, w.op)
		}
	}
	return r.checkExplanations()
}

func newLocks(e *epoch) *locks { return &locks{e: e, partition: e.anyPartition()} }

func (w *locks) run() {
	e := w.e
	if !e.awaitNode() || !e.retry(w.createContenders) {
		return
	}
	for e.think(3) {
		how := pick(e.rnd, byDestroy, byDestroy, byTTL, byFailedCheck, byRemovedCheck, byNodeFailure)
		r := w.acquire(how, pick(e.rnd, time.Second, 3*time.Second, 15*time.Second))
		if r == nil {
			continue
		}
		w.hold(r)
		w.explain(r)
		if !r.invalidated {
			e.retry(func() error { return w.race(r) })
		}
		w.await(r)
		w.explain(r)
	}
}

// await contends for the key until a contender has it.
func (w *locks) await(r *lockRound) {
	for !r.won() && w.e.think(3) {
		w.contend(r)
	}
	if r.won() {
		w.e.cfg.Count("locks handed over after " + string(r.how))
	}
}

func (w *locks) createContenders() error {
	for i := range w.contenders {
		var o op
		if w.contenders[i], o = w.e.createSession(w.e.anyNode(), api.SessionOptions{Partition: w.partition}); o.err != nil {
			return o.err
		}
	}
	return nil
}

// acquire starts a round. It returns nil unless the holder is known to have the key.
func (w *locks) acquire(how invalidation, delay time.Duration) *lockRound {
	e, to, id := w.e, w.e.anyNode(), w.e.unique()
	r := &lockRound{key: e.prefix + "lock/" + id, checkID: id, how: how, delay: delay, validUntil: never}
	s := api.SessionOptions{LockDelay: delay, DeleteKeys: e.oneIn(3), Partition: w.partition}
	var also []allowedError
	switch how {
	case byTTL:
		s.TTL, r.validUntil, r.invalidated = sessionTTL, e.now()+sessionTTL, true
	case byNodeFailure:
		s.Node, s.NodeChecks, r.validUntil, also = e.anyNode().Name, []string{"serfHealth"}, e.now(), nodeUnhealthy
	case byFailedCheck, byRemovedCheck:
		s.NodeChecks = []string{r.checkID}
		if e.send("catalog register", to, w.setCheck(r, api.HealthPassing)).err != nil {
			return nil
		}
	}
	var o op
	if r.session, o = e.createSession(to, s, also...); o.err != nil {
		return nil
	}
	held := false
	_, valid := w.asHolder(r, "lock", func(ctx context.Context, c *api.Client) (err error) {
		held, err = c.Acquire(ctx, r.key, nil, r.session, api.Write{Partition: w.partition})
		return err
	})
	w.rounds = append(w.rounds, r)
	if valid && !held {
		e.fail("a new key could not be locked", r.key)
	}
	if !valid || !held {
		r.invalidated = false // the key may be free, so verify must not contend for it
		return nil
	}
	return r
}

func (w *locks) setCheck(r *lockRound, status string) request {
	return func(ctx context.Context, c *api.Client) error {
		check := &api.HealthCheck{CheckID: r.checkID, Name: r.checkID, Status: status}
		return c.Register(ctx, api.CatalogRegistration{Node: w.e.name, Address: externalAddress, Check: check}, w.partition)
	}
}

// asHolder sends a request that needs the holder's session, and reports whether the response proves it valid.
func (w *locks) asHolder(r *lockRound, what string, do request) (o op, valid bool) {
	o = w.e.send(what, w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		err := do(ctx, c)
		valid = err == nil
		return ignore(err, api.ErrNoSession)
	})
	if o.err == nil && !valid {
		r.gone = &o
	}
	return o, o.err == nil && valid
}

// hold keeps the lock for a while. A session with a TTL is often renewed for longer than it could live otherwise.
func (w *locks) hold(r *lockRound) {
	steps := w.e.rnd.IntN(2)
	if r.how == byTTL || r.how == byNodeFailure {
		steps = w.e.rnd.IntN(12)
	}
	for ; steps > 0 && r.gone == nil && w.e.sleep(sessionTTL/3); steps-- {
		w.contend(r)
		if r.how == byTTL {
			if o, valid := w.asHolder(r, "session renew", func(ctx context.Context, c *api.Client) error {
				_, err := c.SessionRenew(ctx, r.session, w.partition)
				return err
			}); valid {
				r.validUntil = o.call + sessionTTL
			}
		} else if o, valid := w.asHolder(r, "session info", func(ctx context.Context, c *api.Client) error {
			_, _, err := c.Session(ctx, r.session, api.Read{Consistency: api.Consistent, Partition: w.partition})
			return err
		}); valid {
			r.validUntil = max(r.validUntil, o.call)
		}
	}
}

// race invalidates the session during a burst of acquisitions. Their offsets span every commit latency, so that one
// is likely to reach the leader after the invalidation is appended and before it is applied.
func (w *locks) race(r *lockRound) error {
	var burst sync.WaitGroup
	defer burst.Wait()
	for offset := time.Duration(0); offset < 200*time.Millisecond; offset = 4*offset + 100*time.Microsecond {
		burst.Go(func() {
			time.Sleep(offset)
			w.contend(r)
		})
	}
	o := w.e.send("session invalidation", w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		switch r.how {
		case byFailedCheck:
			return w.setCheck(r, api.HealthCritical)(ctx, c)
		case byRemovedCheck:
			return c.Deregister(ctx, api.CatalogDeregistration{Node: w.e.name, CheckID: r.checkID}, w.partition)
		default:
			return c.SessionDestroy(ctx, r.session, w.partition)
		}
	})
	if o.outcome != rejected {
		r.validUntil = min(r.validUntil, o.call)
	}
	r.invalidated = o.err == nil
	return o.err
}

// contend tries once to acquire the key, directly or in a transaction.
func (w *locks) contend(r *lockRound) op {
	session, won := pick(w.e.rnd, w.contenders[:]...), false
	o := w.e.send("lock", w.e.anyNode(), func(ctx context.Context, c *api.Client) (err error) {
		if w.e.oneIn(2) {
			won, err = c.Acquire(ctx, r.key, nil, session, api.Write{Partition: w.partition})
			return err
		}
		_, err = c.Txn(ctx, []api.TxnOp{{Verb: api.VerbLock, Key: r.key, Session: session}}, w.partition)
		won = err == nil
		if _, aborted := errors.AsType[*api.TxnError](err); aborted {
			return nil
		}
		return err
	})
	if o.err == nil && won {
		r.wins.add(lockWin{o, session})
	}
	return o
}

func (w *locks) verify() {
	for _, r := range w.rounds {
		if !r.invalidated || r.won() {
			continue
		}
		w.e.eventually("the lock of an invalidated session becomes available", func() error {
			if o := w.contend(r); !r.won() {
				return fmt.Errorf("%s (invalidation: %s) was not acquired %v", r.key, r.how, o)
			}
			return nil
		})
	}
}

func (w *locks) check() error {
	for _, r := range w.rounds {
		if err := r.check(); err != nil {
			return err
		}
	}
	return nil
}
