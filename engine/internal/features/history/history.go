// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package history keeps the limits of a partition's history of keys current.
//
// The state machine records and evicts changes, but it has no clock, knows nothing of a server's memory or disk, and has the
// cluster's settings only in the default partition. The leader therefore derives a policy from all of these, and writes it to the
// log when it changes, or when changes have expired. An idle partition without expired changes writes nothing.
package history

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

const (
	// checkInterval is how often the leader compares its free memory and the time with the policy.
	checkInterval = time.Second
	// visibleTimeout is how long a change of the settings waits for its effect.
	visibleTimeout = 2 * time.Second
)

// Options describe the server of a Keeper.
type Options struct {
	Partition  string
	Partitions int
	// Default is the replica that has the cluster's settings. It may be the Keeper's own. Changed is raised when they change.
	Default feature.Replica
	Changed *Signal
	// Usage returns the size of the server's data and its quota, and Spare the bytes that the partition's disk has left for data.
	Usage func() *api.DataUsage
	Spare func() int64
	// Capacity returns the largest state, including its history, with which full disks can recover.
	Capacity func() int64
	// TimeOfDay is the clock by which changes expire.
	TimeOfDay func() time.Time
}

// A Keeper maintains the policy of one partition while its server leads.
type Keeper struct {
	replica feature.Replica
	opts    Options
}

// New returns the Keeper of a replica. The caller must install its Hooks.
func New(r feature.Replica, o Options) *Keeper {
	return &Keeper{replica: r, opts: o}
}

// Hooks returns the hooks to install in the replica.
func (k *Keeper) Hooks() feature.Hooks { return feature.Hooks{Lead: k.lead} }

// A Signal wakes the Keepers of a server. The zero value is ready for use.
type Signal struct {
	mu   sync.Mutex
	next chan struct{} // closed by Raise; nil without a waiter
}

// Raise wakes all that wait. It does not block.
func (s *Signal) Raise() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

func (s *Signal) raised() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// A term is what a Keeper remembers while its server leads.
type term struct {
	leader feature.Leader
	began  time.Time
	expiry expiry
}

func (k *Keeper) lead(ctx context.Context, l feature.Leader) {
	t := &term{leader: l, began: time.Now()}
	for {
		changed := k.opts.Changed.raised()
		_ = k.update(ctx, t) // the next round retries, and a leader that cannot commit is reported elsewhere
		select {
		case <-changed:
		case <-alignedtick.Next(checkInterval):
		case <-ctx.Done():
			return
		}
	}
}

func (k *Keeper) update(ctx context.Context, t *term) error {
	state := k.replica.State()
	// After a restart, the settings are outdated until the default partition has replayed its log.
	if k.opts.Default != k.replica {
		if err := k.opts.Default.Readable(ctx); err != nil {
			return err
		}
	}
	history := state.History()
	if _, due := k.plan(t, history, k.opts.TimeOfDay()); !due {
		return nil
	}
	// A command deletes history for good, so it must not follow from the outdated settings of a server that is catching up.
	if k.opts.Default != k.replica && history.Enabled() {
		if err := k.awaitSettings(ctx); err != nil {
			return err
		}
	}
	if cmd, due := k.plan(t, history, k.opts.TimeOfDay()); due {
		return t.leader.Propose(ctx, cmd)
	}
	return nil
}

// awaitSettings waits until this server has the leader's settings.
func (k *Keeper) awaitSettings(ctx context.Context) error {
	holder := k.opts.Default
	res, err := holder.Apply(ctx, kv.Command{Op: kv.OpBarrier})
	if err != nil {
		return err
	}
	return holder.Await(ctx, func() bool { return holder.State().Index() >= res.Index })
}

// plan returns the command for the current conditions, and whether it would change anything.
func (k *Keeper) plan(t *term, history kv.History, now time.Time) (_ kv.Command, due bool) {
	wanted := configOf(k.opts.Default.State().Settings())
	if !wanted.enabled {
		return kv.SetHistory(kv.HistoryPolicy{}, now, time.Time{}), history.Enabled()
	}
	usage := history.Usage()
	policy := wanted.policy(resources{
		data: *k.opts.Usage(), keys: k.replica.State().PrefixBytes(""), partitions: int64(k.opts.Partitions),
		spare: k.opts.Spare(), history: usage.Bytes, capacity: k.opts.Capacity() - k.replica.State().Bytes(),
	})
	expired := t.expiry.until(usage.Oldest, now, time.Since(t.began), wanted.retention)
	return kv.SetHistory(policy, now, expired), !expired.IsZero() || !policy.Equal(history.Policy())
}

// Concerns reports whether a change of the settings affects the history.
func Concerns(change map[string]*string) bool {
	for name := range change {
		if strings.HasPrefix(name, settings.HistoryPrefix) {
			return true
		}
	}
	return false
}

// Await waits briefly until the partition records the keys that this server's settings select. The client that has changed them
// can then rely on that for its next write.
func (k *Keeper) Await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, visibleTimeout)
	defer cancel()
	state, wanted := k.replica.State(), configOf(k.opts.Default.State().Settings())
	_ = k.replica.Await(ctx, func() bool { // the settings have changed either way
		return wanted.selects(state.History().Policy())
	})
}

// Status returns the extent of the history, or nil if it is disabled. It names no key.
func (k *Keeper) Status() *api.KVHistoryStatus {
	history := k.replica.State().History()
	if !history.Enabled() {
		return nil
	}
	u := history.Usage()
	return &api.KVHistoryStatus{Bytes: u.Bytes, LimitBytes: u.Limit, Since: u.Start}
}

// Measure sets the gauges.
func (k *Keeper) Measure() {
	u, at := k.replica.State().History().Usage(), telemetry.Label{Name: "partition", Value: k.opts.Partition}
	telemetry.Process().Gauge("kv.history.size", at).Set(float64(u.Bytes))
	telemetry.Process().Gauge("kv.history.limit", at).Set(float64(u.Limit))
}
