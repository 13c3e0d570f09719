// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

var errWrongHolder = errors.New("an explanation does not name the holder of the lock")

// A lockExplanation is a successful, consistent read of a lock's explanation, after its first holder has acquired it.
type lockExplanation struct {
	op
	holders []string
}

// explain records whom a node names as the holder of the round's key.
func (w *locks) explain(r *lockRound) {
	var got lockExplanation
	got.op = w.e.send("lock explanation", w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		lock, err := c.ExplainLock(ctx, r.key, api.Read{Consistency: api.Consistent, Partition: w.partition})
		for _, holder := range lock.Holders {
			got.holders = append(got.holders, holder.ID)
		}
		return err
	})
	if got.err == nil {
		r.explanations.add(got)
	}
}

func (r *lockRound) checkExplanations() error {
	for _, got := range r.explanations.all() {
		want, known := r.holderDuring(got.op)
		if known && !slices.Equal(got.holders, []string{want}) {
			return fmt.Errorf("%w %s: %v returned %q instead of %s", errWrongHolder, r.key, got.op, got.holders, want)
		}
	}
	return nil
}

// holderDuring returns the session that held the key throughout a request, if the records prove one.
func (r *lockRound) holderDuring(o op) (session string, known bool) {
	if o.ret+clockTolerance < r.validUntil {
		return r.session, true
	}
	for _, win := range r.wins.all() {
		if win.precedes(o) {
			return win.session, true
		}
	}
	return "", false
}

// explain returns the instances that DNS includes according to a node's explanation.
func (r *viewRound) explain(ctx context.Context, c *api.Client, by reader) (included []instance, _ error) {
	explanation, err := c.ExplainDNS(ctx, api.DNSQuestion{Service: r.service})
	for _, in := range explanation.Instances {
		switch {
		case by.restricted && in.Node == r.nodeName(hiddenHost):
			r.e.fail("an explanation has an instance that the token may not see", explanation)
		case in.Included:
			included = append(included, instance{address: in.Address})
		case len(in.Reasons) == 0:
			r.e.fail("an explanation omits an instance without a reason", explanation)
		}
	}
	return included, err
}
