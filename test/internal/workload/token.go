// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// tokens creates tokens, uses them at every node, deletes them, and keeps trying them.
type tokens struct {
	e       *epoch
	created records[*token]
}

type token struct {
	accessor, secret string
	worked           bool
	deletes          records[op]
	uses             records[tokenUse]
}

// tokenUse is a read that a node authorized, or refused with "ACL not found".
type tokenUse struct {
	op
	// replica identifies the server that authorized or refused the read, and changes whenever that server is wiped. It is
	// empty if the server is not known, as for a read through a client node.
	replica string
}

func newTokens(e *epoch) *tokens { return &tokens{e: e} }

func (w *tokens) run() {
	e := w.e
	for e.think(15) {
		t := &token{}
		o := e.send("token create", e.anyNode(), func(ctx context.Context, c *api.Client) error {
			created, err := c.CreateACLToken(ctx, api.ACLToken{Description: e.name, Policies: []api.ACLLink{{Name: "global-management"}}})
			t.accessor, t.secret = created.AccessorID, created.SecretID
			return err
		})
		if o.err != nil {
			continue
		}
		w.created.add(t)
		if t.worked = e.retry(func() error { return w.use(t, e.anyNode(), api.Consistent).err }); !t.worked {
			return
		}
		w.useEverywhere(t)
		e.think(8)
		e.retry(func() error {
			o := e.send("token delete", e.anyNode(), t.remove)
			t.deletes.add(o)
			return o.err
		})
		e.think(1)
		w.useEverywhere(t)
	}
}

func (t *token) remove(ctx context.Context, c *api.Client) error {
	return c.DeleteACLToken(ctx, t.accessor)
}

func (t *token) deleted() bool {
	all := t.deletes.all()
	return len(all) > 0 && all[len(all)-1].outcome == acknowledged
}

func (w *tokens) useEverywhere(t *token) {
	for _, to := range w.e.nodes() {
		w.e.spawn(func() { w.use(t, to, w.e.anyConsistency()) })
	}
}

func (w *tokens) use(t *token, to *target, consistency api.Consistency) op {
	e := w.e
	wipes := e.eventsOf(to.Name).wipes
	u := tokenUse{op: e.send("read with a token", to, func(ctx context.Context, c *api.Client) error {
		_, _, err := c.Get(withToken(ctx, t.secret), e.prefix+"secret", api.Read{Consistency: consistency, Partition: e.anyPartition()})
		return ignore(err, api.ErrNotFound)
	}, tokenNotFound)}
	if !to.Client && wipes == e.eventsOf(to.Name).wipes {
		u.replica = fmt.Sprint(to.Name, "/", wipes)
	}
	if u.err == nil || tokenNotFound.matches(u.err) {
		t.uses.add(u)
	}
	return u.op
}

// recent returns the tokens whose changes a restarted server is most likely to have missed.
func (w *tokens) recent() []*token {
	all := w.created.all()
	return all[max(0, len(all)-4):]
}

func (w *tokens) probe(to *target) {
	for _, t := range w.recent() {
		w.use(t, to, api.Stale)
	}
}

func (w *tokens) verify() {
	e := w.e
	for _, t := range w.recent() {
		for _, to := range e.nodes() {
			if !t.worked {
				e.eventually("the secret of a created token works", func() error { return w.use(t, to, api.Consistent).err })
			} else if t.deleted() {
				e.eventually("a deleted token is rejected", func() error {
					if o := w.use(t, to, api.Stale); !tokenNotFound.matches(o.err) {
						return fmt.Errorf("token %s: %v", t.accessor, o)
					}
					return nil
				})
			}
		}
	}
}

func (w *tokens) cleanup(live *epoch) {
	for _, t := range w.created.all() {
		if !t.deleted() {
			live.mustSend("cleanup", t.remove)
		}
	}
}

func (w *tokens) check() error {
	for _, t := range w.created.all() {
		if err := t.check(); err != nil {
			return fmt.Errorf("token %s: %w", t.accessor, err)
		}
	}
	return nil
}

// check requires that no server returns to an older state of the token. A rejection proves that the server has
// applied the deletion only if the server accepted the token before; otherwise it may not have applied the creation.
func (t *token) check() error {
	uses := t.uses.all()
	for _, denial := range uses {
		if denial.outcome != rejected || denial.replica == "" {
			continue
		}
		var before, after *op
		for _, u := range uses {
			switch {
			case u.replica != denial.replica || u.outcome != acknowledged:
			case u.ret < denial.call:
				before = &u.op
			case u.call > denial.ret:
				after = &u.op
			}
		}
		switch {
		case before == nil:
		case !slices.ContainsFunc(t.deletes.all(), func(o op) bool { return o.mayAffect(denial.op) }):
			return fmt.Errorf("accepted %v, then rejected without a deletion %v", before, denial.op)
		case after != nil:
			return fmt.Errorf("rejected after its deletion %v, then accepted again %v", denial.op, after)
		}
	}
	return nil
}
