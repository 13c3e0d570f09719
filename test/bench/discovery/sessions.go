// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

func sessionWorkloads(s size) []workload {
	return []workload{
		{name: "session/create", title: fmt.Sprintf("%d sessions are created at client nodes, once", s.Sessions), measure: withCatalog(createSessions)},
		{name: "session/idle", title: "idle with these sessions", measure: withSessions(idle(leaderRole))},
		{name: "session/renew-leader", title: "renewals at the leader", measure: withSessions(renew(true))},
		{name: "session/renew-follower", title: "renewals at a follower", measure: withSessions(renew(false)), targets: goals{rate: better(1)}},
		{name: "session/lock", title: fmt.Sprintf("%d clients contend for one lock", s.Contenders), measure: withSessions(contend)},
		{name: "session/expiry", title: fmt.Sprintf("%d sessions with a key each expire together", s.Sessions), measure: withCatalog(expire)},
	}
}

// newSessions creates a session on each catalog node. The keys that they hold are deleted when they expire.
func (b *testbed) newSessions(ctx context.Context, ttl time.Duration) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	ids := make([]string, b.size.Sessions)
	err := each(ctx, len(ids), writers, func(ctx context.Context, i int) error {
		var created struct{ ID string }
		err := b.app(b.clients[i%len(b.clients)]).put(ctx, "/v1/session/create", object{
			"Node": nodeName(i), "NodeChecks": []string{nodeCheck}, "TTL": ttl.String(), "LockDelay": "1ms", "Behavior": "delete",
		}, &created)
		if ids[i] = created.ID; err == nil && !uuids.Valid(created.ID) {
			err = wrongf("a new session has the ID %q", created.ID)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return ids, nil
}

// lastingTTL outlasts the benchmark.
const lastingTTL = 12 * time.Hour

func withSessions(measure measurement) measurement {
	return withCatalog(func(ctx context.Context, t *trial) (err error) {
		if t.sessions == nil {
			if t.sessions, err = t.newSessions(ctx, lastingTTL); err != nil {
				return err
			}
		}
		if err := t.settle(ctx, 10*t.duration); err != nil {
			return err
		}
		return measure(ctx, t)
	})
}

func createSessions(ctx context.Context, t *trial) error {
	return t.countElections(ctx, func() error {
		w, err := t.observe(ctx, func() (err error) {
			t.sessions, err = t.newSessions(ctx, lastingTTL)
			return err
		})
		if err == nil {
			t.record(cpuPerRequest, w.net(t.nodes()...).cpu/float64(len(t.sessions)))
		}
		return err
	})
}

func (c caller) renew(ctx context.Context, id string) error {
	var renewed []struct{ ID string }
	err := c.put(ctx, "/v1/session/renew/"+id, nil, &renewed)
	if err == nil && (len(renewed) != 1 || renewed[0].ID != id) {
		err = wrongf("the renewal of session %s returned %v", id, renewed)
	}
	return err
}

func renew(atLeader bool) measurement {
	return func(ctx context.Context, t *trial) error {
		leader, at, err := t.roles(ctx)
		if err != nil {
			return err
		}
		if atLeader {
			at = leader
		}
		return t.runLoad(ctx, load{clients: writers, payers: t.nodes(), throughput: true, request: func(ctx context.Context, _, i int) error {
			return t.app(at).renew(ctx, t.sessions[i%len(t.sessions)])
		}})
	}
}

// contend counts the handovers of a lock that each holder releases immediately. The key's LockIndex must agree.
func contend(ctx context.Context, t *trial) error {
	return t.repeat(ctx, func() error {
		key := "/v1/kv/app/lock/" + uuid.NewV4().String()
		if err := t.setUp(ctx, t.servers[0], key, nil); err != nil {
			return err
		}
		var handovers atomic.Int64
		length := 4 * t.duration // handovers are much slower than other requests
		w, err := t.observe(ctx, func() error {
			ctx, cancel := context.WithTimeout(ctx, length+t.timeout)
			defer cancel()
			end := time.Now().Add(length)
			return each(ctx, t.size.Contenders, t.size.Contenders, func(ctx context.Context, i int) error {
				return t.app(t.clients[i%len(t.clients)]).contend(ctx, key, t.sessions[i], end, &handovers)
			})
		})
		if err != nil {
			return err
		}
		t.record(figure{"handovers", perSecond}, float64(handovers.Load())/w.length.Seconds())
		t.record(figure{"CPU per handover", millis}, w.net(t.nodes()...).cpu/float64(max(handovers.Load(), 1)))
		return t.app(t.servers[0]).expect(ctx, key+"?consistent", newParser(func(pairs []api.KVPair) (int, error) {
			if len(pairs) != 1 || pairs[0].Session != "" {
				return 0, wrongf("the released lock is %+v", pairs)
			}
			return int(pairs[0].LockIndex), nil
		}), int(handovers.Load()))
	})
}

// contend acquires and releases a lock until end. Like Consul's Go client, it waits with a blocking query while the lock
// is held. Every holder releases the lock, so no query blocks for long after end.
func (c caller) contend(ctx context.Context, key, session string, end time.Time, handovers *atomic.Int64) error {
	var index uint64
	for more := true; more; more = time.Now().Before(end) {
		var pairs []api.KVPair
		err := c.send(ctx, http.MethodGet, fmt.Sprint(key, "?index=", index), nil, func(r response) error {
			index = r.index
			return r.decode(&pairs)
		})
		if err != nil {
			return err
		}
		if len(pairs) == 1 && pairs[0].Session != "" {
			continue
		}
		var acquired bool
		if err := c.put(ctx, key+"?acquire="+session, nil, &acquired); err != nil {
			return err
		}
		if index = 0; acquired {
			handovers.Add(1)
			if err := c.write(ctx, key+"?release="+session, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// A cohort is sessions that each hold a key, and that were renewed together.
type cohort struct {
	prefix  string
	ids     []string
	renewed time.Time // before the first renewal
	ttl     time.Duration
}

// errTooSlow means that sessions expired before their cohort was complete.
var errTooSlow = errors.New("the sessions expired while they were created")

func (c *cohort) key(i int) string { return fmt.Sprintf("%s%07d", c.prefix, i) }

func (b *testbed) newCohort(ctx context.Context, leader caller, ttl time.Duration) (c *cohort, err error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	c = &cohort{prefix: "app/held/" + uuid.NewV4().String() + "/", ttl: ttl}
	if c.ids, err = b.newSessions(ctx, ttl); err != nil {
		return nil, err
	}
	const batch = 50 // divides the number of sessions
	err = each(ctx, len(c.ids)/batch, 8, func(ctx context.Context, i int) error {
		var ops []object
		for j := i * batch; j < (i+1)*batch; j++ {
			ops = append(ops, object{"KV": object{"Verb": "lock", "Key": c.key(j), "Session": c.ids[j]}})
		}
		return leader.put(ctx, "/v1/txn", ops, nil)
	})
	if c.renewed = time.Now(); err == nil {
		err = each(ctx, len(c.ids), writers, func(ctx context.Context, i int) error { return leader.renew(ctx, c.ids[i]) })
	}
	if errors.Is(err, errNotFound) || errors.Is(err, errConflict) {
		return nil, errTooSlow
	}
	return c, err
}

// held waits until the keys have changed since an index, and returns how many remain.
func (c *cohort) held(ctx context.Context, leader caller, since uint64) (n int, index uint64, err error) {
	err = leader.send(ctx, http.MethodGet, fmt.Sprintf("/v1/kv/%s?keys&index=%d", c.prefix, since), nil, func(r response) error {
		var keys []string
		err := r.decode(&keys)
		n, index = len(keys), r.index
		return err
	})
	if errors.Is(err, errNotFound) {
		return 0, 0, nil
	}
	return n, index, err
}

// awaitExpiry returns the time from the deletion of the first key to that of the last one.
func (c *cohort) awaitExpiry(ctx context.Context, leader caller) (time.Duration, error) {
	n, index, err := c.held(ctx, leader, 0)
	for err == nil && n == len(c.ids) {
		n, index, err = c.held(ctx, leader, index)
	}
	first := time.Now()
	if err == nil && first.Before(c.renewed.Add(c.ttl)) {
		return 0, wrongf("%d sessions expired %v after their renewal, but their TTL is %v", len(c.ids)-n, first.Sub(c.renewed), c.ttl)
	}
	// Listing the keys after every deletion would cost more than the expiry, so this waits for the last session first.
	for index = 0; err == nil; {
		err = leader.send(ctx, http.MethodGet, fmt.Sprintf("/v1/kv/%s?index=%d", c.key(len(c.ids)-1), index), nil, func(r response) error {
			index = r.index
			return nil
		})
	}
	if !errors.Is(err, errNotFound) {
		return 0, err
	}
	for {
		if n, _, err = c.held(ctx, leader, 0); err != nil || n == 0 {
			return time.Since(first), err
		}
		_ = sleep(ctx, 20*time.Millisecond) // the next request notices a cancellation
	}
}

// expire renews sessions as fast as it can, and then lets them expire. The TTL is as short as creating them allows.
func expire(ctx context.Context, t *trial) error {
	ttl := time.Duration(max(1, t.size.Sessions/2500)) * time.Second
	return t.repeat(ctx, func() error {
		at, _, err := t.roles(ctx)
		if err != nil {
			return err
		}
		leader := t.app(at)
		c, err := t.newCohort(ctx, leader, ttl)
		for errors.Is(err, errTooSlow) && ttl < t.timeout {
			t.logf("%s: %v: doubling their TTL of %v", t.system.Name(), err, ttl)
			if err := sleep(ctx, 2*ttl); err != nil { // until the others have expired
				return err
			}
			ttl *= 2
			c, err = t.newCohort(ctx, leader, ttl)
		}
		if err != nil {
			return err
		}
		var took time.Duration
		w, err := t.observe(ctx, func() (err error) {
			ctx, cancel := context.WithTimeout(ctx, 2*ttl+t.timeout)
			defer cancel()
			took, err = c.awaitExpiry(ctx, leader)
			return err
		})
		if err != nil {
			return err
		}
		t.record(figure{"from the first expiry to the last", millis}, milliseconds(took))
		t.record(figure{"server CPU per session", millis}, w.net(t.servers...).cpu/float64(len(c.ids)))
		return leader.expect(ctx, "/v1/session/info/"+c.ids[0], newParser(func(sessions []struct{}) (int, error) { return len(sessions), nil }), 0)
	})
}
