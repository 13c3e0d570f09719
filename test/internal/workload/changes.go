// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// changes keeps copies of a prefix up to date with the changes since their positions, which move between nodes and outlast
// restores. It compares them with plain lists, so it does not matter which writes took effect.
type changes struct {
	e                 *epoch
	prefix, partition string
	copies            []*keyCopy
	states            records[keyState]
}

// A keyCopy belongs to one client, and to verify once that has stopped.
type keyCopy struct {
	consistency api.Consistency
	position    api.Position
	keys        map[string]api.KVPair
}

// A keyState is a successful list, or a copy after an update.
type keyState struct {
	op
	version
	list, stale bool
	// since is the index from which a copy was updated. It is 0 for a list and after a reset.
	since uint64
}

// The ways in which a copy can be wrong.
var (
	errCopyDiffers       = errors.New("the keys at one index differ")
	errPositionDecreased = errors.New("the position decreased without a reset")
)

func newChanges(e *epoch) *changes {
	w := &changes{e: e, prefix: e.prefix + "changes/", partition: e.anyPartition()}
	for _, consistency := range []api.Consistency{pick(e.rnd, api.Default, api.Consistent), api.Stale} {
		w.copies = append(w.copies, &keyCopy{consistency: consistency, keys: map[string]api.KVPair{}})
	}
	return w
}

func (w *changes) run() {
	e := w.e
	for !e.awaitNode() {
		if !e.sleep(retryInterval) {
			return
		}
	}
	watching, cancel := context.WithCancel(e.ctx)
	defer cancel()
	for _, c := range w.copies {
		e.spawn(func() {
			for e.think(pick(e.rnd, 1.0, 1, 1, 30)) { // after a long pause, a response combines several writes
				w.update(watching, e.anyNode(), c, !e.oneIn(4))
			}
		})
	}
	var earlier, previous keyState
	for e.think(8) {
		e.send("write of a copied key", e.anyNode(), w.write)
		now := w.list()
		switch {
		case now.err == nil && e.oneIn(6):
			earlier = now
		case earlier.list && e.oneIn(6):
			w.restore(earlier)
		case previous.list && previous.err == nil && now.err == nil && now.index > previous.index && e.oneIn(4):
			w.undo(previous, now)
		}
		previous = now
	}
}

// write uses names that are prefixes of each other, so that deletions of keys and of trees overlap.
func (w *changes) write(ctx context.Context, c *api.Client) error {
	how, key := api.Write{Partition: w.partition}, w.prefix+pick(w.e.rnd, "a", "a/1", "a/2", "ab", "b")
	switch w.e.rnd.IntN(12) {
	case 0, 1:
		return c.Delete(ctx, key, how)
	case 2:
		return c.DeleteTree(ctx, key, how)
	case 3:
		return c.DeleteTree(ctx, strings.TrimSuffix(w.prefix, "/"), how)
	}
	return c.Put(ctx, key, []byte(w.e.unique()), how)
}

func describeKeys(pairs []api.KVPair) string {
	var all []string
	for _, p := range pairs {
		all = append(all, p.Key+"="+string(p.Value))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (w *changes) list() keyState {
	s := keyState{list: true}
	s.op = w.e.send("list of copied keys", w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		pairs, meta, err := c.List(ctx, w.prefix, api.Read{Consistency: api.Consistent, Partition: w.partition})
		s.version = version{meta.Index, describeKeys(pairs)}
		return err
	})
	if s.err == nil {
		w.states.add(s)
	}
	return s
}

// update sends one query for a copy, which is abandoned when watching is canceled.
func (w *changes) update(watching context.Context, to *target, kept *keyCopy, blocking bool) keyState {
	e, how := w.e, api.Read{Consistency: kept.consistency, Partition: w.partition}
	if blocking {
		how.Wait = watchWait
	}
	var got api.KVChanges
	s := keyState{stale: kept.consistency == api.Stale}
	s.op = e.sendWithin(how.Wait+requestTimeout, "changes", to, func(ctx context.Context, c *api.Client) (err error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(watching, cancel)()
		got, _, err = c.Changes(ctx, w.prefix, kept.position, how)
		return err
	})
	if s.err != nil {
		return s
	}
	if got.Reset == "" {
		s.since = kept.position.Index
	} else {
		e.cfg.Count("resets of copied keys: " + string(got.Reset))
	}
	got.Apply(kept.keys)
	kept.position, s.version = got.Next, version{got.Next.Index, describeKeys(slices.Collect(maps.Values(kept.keys)))}
	w.states.add(s)
	return s
}

func (w *changes) verify() {
	e := w.e
	for _, c := range w.copies {
		e.eventually("every copy of the keys becomes current", func() error {
			want := w.list()
			if want.err != nil {
				return want.err
			}
			if got := w.update(e.ctx, e.anyNode(), c, false); got.err != nil || got.value != want.value {
				return fmt.Errorf("%s, but %s", want.describe(), got.describe())
			}
			return nil
		})
	}
}

func (s keyState) describe() string {
	if s.list {
		return fmt.Sprintf("the list %v has %v", s.op, s.version)
	}
	return fmt.Sprintf("the changes %v since %d (stale: %t) led to %v", s.op, s.since, s.stale, s.version)
}

func (w *changes) check() error { return checkKeyStates(w.states.all()) }

// checkKeyStates returns the first violation. A position may be ahead of the index of a list with the same keys, so a list
// is a lower bound for later positions, but not the reverse.
func checkKeyStates(all []keyState) error {
	for _, s := range all {
		if s.index < s.since {
			return fmt.Errorf("%w: %s", errPositionDecreased, s.describe())
		}
		for _, other := range all {
			switch {
			case s.index == other.index && s.value != other.value:
				return fmt.Errorf("%w: %s, but %s", errCopyDiffers, other.describe(), s.describe())
			case other.list && !s.stale && other.precedes(s.op) && s.index < other.index:
				return fmt.Errorf("%w: %s, and then %s", errOutdated, other.describe(), s.describe())
			}
		}
	}
	return nil
}
