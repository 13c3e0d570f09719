// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// List runs a list query and calls page for each page. See httpapi.Lister.
func (r *Replica) List(ctx context.Context, q kv.Query, consistency contract.Consistency, page func(kv.Answer, contract.Meta) error) error {
	if err := r.serving(ctx, consistency); err != nil {
		return err
	}
	if meta, ok := r.localMeta(consistency); ok {
		return forward.ScanPages(r.machine.Scan(q), func(a kv.Answer) error { return page(a, meta) })
	}
	reply, err := r.deliver(ctx, r.calls.Read(&q, consistency, r.readWindow(consistency)), false)
	if err != nil {
		return err
	}
	meta := contract.LeaderMeta(max(reply.Answer.Index, r.machine.Index()))
	return reply.Pages(ctx, func(a kv.Answer) error { return page(a, meta) })
}

// readWhole collects all pages of a list.
func (r *Replica) readWhole(ctx context.Context, q kv.Query, consistency contract.Consistency) (whole kv.Answer, meta contract.Meta, err error) {
	err = r.List(ctx, q, consistency, func(a kv.Answer, m contract.Meta) error {
		a.Entries, a.Keys = append(whole.Entries, a.Entries...), append(whole.Keys, a.Keys...)
		whole, meta = a, m
		return nil
	})
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	return whole, meta, nil
}
