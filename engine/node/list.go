// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var (
	_ httpapi.Lister = (*Node)(nil)
)

// pieceFunc takes a piece of a list, see httpapi.Lister.
type pieceFunc = func(kv.Answer, contract.Meta) error

// List implements httpapi.Lister.
func (n *Node) List(ctx context.Context, partition string, q kv.Query, consistency contract.Consistency, piece pieceFunc) error {
	p, err := n.serving(ctx, partition, consistency)
	if err != nil {
		return err
	}
	if meta, ok := p.here(consistency); ok {
		return forward.ScanPages(p.machine.Scan(q), func(a kv.Answer) error { return piece(a, meta) })
	}
	r, err := p.drive(ctx, p.calls.Read(&q, consistency, n.readWindow(p, consistency)))
	if err != nil {
		return err
	}
	meta := contract.LeaderMeta(max(r.Answer.Index, p.machine.Index()))
	return r.Pages(ctx, func(a kv.Answer) error { return piece(a, meta) })
}

// readWhole is a list in one piece.
func (n *Node) readWhole(ctx context.Context, partition string, q kv.Query, consistency contract.Consistency) (whole kv.Answer, meta contract.Meta, err error) {
	err = n.List(ctx, partition, q, consistency, func(a kv.Answer, m contract.Meta) error {
		a.Entries, a.Keys = append(whole.Entries, a.Entries...), append(whole.Keys, a.Keys...)
		whole, meta = a, m
		return nil
	})
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	return whole, meta, nil
}
