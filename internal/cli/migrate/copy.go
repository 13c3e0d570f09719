// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// A Copy is a migration whose steps the caller orders. It also copies locked keys, because the caller copies their sessions.
// After a transient error, a step may be repeated. One goroutine uses it.
type Copy struct {
	r *runner
	// current means that the target has taken no write of unknown outcome since its keys were read.
	current bool
	secrets string // the target's setting before the first write
}

// IsTransient reports whether an error may not recur.
func IsTransient(err error) bool { return errors.As(err, new(transientError)) }

// NewCopy returns a copy that has not read anything yet. guard is called before each write to the target, and may refuse it.
func NewCopy(source Source, from *Info, target Target, to *Info, o *Options, guard func(context.Context) error) *Copy {
	r := newRunner(source, from, target, to, o)
	r.moving, r.guard = true, guard
	if c, isConsul := target.(*consul); isConsul {
		c.guard = guard
		r.newer = newNewerKeys(c, r.history.receipt)
	}
	return &Copy{r: r, secrets: to.Secrets}
}

// Plan compares the clusters, and returns an error if the copy needs more consent. It writes nothing.
func (c *Copy) Plan(ctx context.Context) error { return c.r.explain(c.r.prepare(ctx)) }

// Compare is like Plan, but needs no consent.
func (c *Copy) Compare(ctx context.Context) error {
	err := c.r.prepare(ctx)
	if slices.ContainsFunc([]error{ErrConflict, ErrUnsupported, ErrWiderAccess, ErrNoReceipt}, func(e error) bool { return errors.Is(err, e) }) {
		return nil
	}
	return err
}

// Newer returns what clients have changed in a Consul target since the switch, as of the last comparison.
func (c *Copy) Newer() []Item {
	return slices.DeleteFunc(slices.Clone(c.r.report.Kept), func(i Item) bool { return i.Reason != changedInConsul && i.Reason != newer.reason() })
}

// RaiseIndex raises the index of a Consul target above the source's.
func (c *Copy) RaiseIndex(ctx context.Context, fenced bool) error { return c.r.raiseIndex(ctx, fenced) }

// begin closes a Holdfast target, which fences all earlier requests, removes its sessions, and reads its keys.
func (c *Copy) begin(ctx context.Context) error {
	r := c.r
	if r.started && r.to.Product == Holdfast { // the response to Begin may have been lost
		now, err := r.target.Describe(ctx)
		if err != nil {
			return err
		}
		r.pending = cmp.Or(now.Pending, r.pending) // an open cluster refuses the old run
	}
	if err := r.guard(ctx); err != nil { // after that, so that the run of a later step is never taken
		return err
	}
	if err := r.prepareTarget(ctx, c.secrets); err != nil {
		return err
	}
	c.secrets = r.to.Secrets
	if err := r.close(ctx); err != nil {
		return err
	}
	if r.pending != nil { // their expiry would delete keys
		if err := r.target.Apply(ctx, &migrateproto.Changes{Run: r.run(), EndSessions: true}); err != nil {
			return err
		}
	}
	return r.loadKeys(ctx)
}

// write runs a step that writes to the target.
func (c *Copy) write(ctx context.Context, step func() error) error {
	var err error
	if !c.current {
		err = c.begin(ctx)
	}
	if err == nil {
		err = step()
	}
	c.current = err == nil
	if IsTransient(err) {
		return err
	}
	return c.r.explain(err)
}

// Pass copies what has changed.
func (c *Copy) Pass(ctx context.Context) error {
	return c.write(ctx, func() error {
		_, err := c.r.pass(ctx, true, nil)
		return err
	})
}

// Rehearse does the work of Equalize for a source in which a key has changed, without requiring that the source stays unchanged.
func (c *Copy) Rehearse(ctx context.Context) error {
	return c.write(ctx, func() error {
		c.r.keyIndex = 0
		_, err := c.r.converge(ctx)
		return err
	})
}

// Equalize copies until a comparison finds no difference.
func (c *Copy) Equalize(ctx context.Context) error {
	return c.write(ctx, func() error {
		if err := c.r.refreshAccess(ctx); err != nil {
			return err
		}
		return c.r.equalize(ctx)
	})
}

// Sessions returns the source's sessions as last read, with their locks. After Equalize, they are those of the copied state.
func (c *Copy) Sessions() []migrateproto.Session {
	held := map[string][][]byte{}
	for _, k := range c.r.lastKeys.locked {
		if k.Unsupported == "" {
			held[k.Session] = append(held[k.Session], k.Name)
		}
	}
	all := make([]migrateproto.Session, len(c.r.tables.Sessions))
	for i, s := range c.r.tables.Sessions {
		all[i] = migrateproto.Session{Session: s, Locks: held[s.ID]}
	}
	return all
}

// Delays returns the lock delays of a Holdfast source.
func (c *Copy) Delays() []migrateproto.Delay { return c.r.tables.Delays }

// Freed returns the source's keys that were locked once, and are not now.
func (c *Copy) Freed() [][]byte { return c.r.lastKeys.freed }

// Has reports whether the target has a key.
func (c *Copy) Has(key []byte) bool {
	_, ok := c.r.keys[string(key)]
	return ok
}

// sessionsPerRequest keeps a request of ordinary sessions far below migrateproto.MaxBody.
const sessionsPerRequest = 200

// PutSessions creates sessions in a Holdfast target. Any later step that writes removes them again.
func (c *Copy) PutSessions(ctx context.Context, sessions []migrateproto.Session) error {
	c.current = false
	batches := slices.Collect(slices.Chunk(sessions, sessionsPerRequest))
	return inParallel(ctx, len(batches), func(ctx context.Context, i int) error {
		return c.r.target.Apply(ctx, &migrateproto.Changes{Run: c.r.run(), Sessions: batches[i]})
	})
}

// Completion returns what opens a Holdfast target after Equalize.
func (c *Copy) Completion() *migrateproto.Complete { return new(c.r.completion()) }

// CopyAutopilot copies the configuration of autopilot. A failure is a warning in the report.
func (c *Copy) CopyAutopilot(ctx context.Context) { c.r.copyAutopilot(ctx) }

// Report returns the report of the steps so far, or nil if the clusters were not compared.
func (c *Copy) Report() *Report {
	if c.r.report.Counts == nil {
		return nil
	}
	c.r.report.Started = c.r.started
	return c.r.report
}

// guarded is a Target whose writes may be refused.
type guarded struct {
	Target
	guard func(context.Context) error
}

// Apply implements Target.
func (g guarded) Apply(ctx context.Context, c *migrateproto.Changes) error {
	if err := g.guard(ctx); err != nil {
		return err
	}
	return g.Target.Apply(ctx, c)
}

// writer returns the target for the writes of a pass.
func (r *runner) writer() Target {
	switch {
	case r.guard == nil || r.pending != nil: // a closed target refuses an overtaken run itself
		return r.target
	case r.newer != nil:
		return guarded{conditional{r.target, r.newer}, r.guard}
	}
	return guarded{r.target, r.guard}
}
