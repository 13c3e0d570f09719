// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// A turn is the place of one query at the gate, which it needs to build and send a large response. A nil turn never waits.
type turn struct {
	ctx     context.Context // the query's; that of a lookup may expire at a recursor
	server  *Server
	client  budget.Client
	pass    cpugate.Pass
	waited  time.Duration // in all calls of await
	dropped bool
}

type turnKey struct{}

func withTurn(ctx context.Context, t *turn) context.Context {
	return context.WithValue(ctx, turnKey{}, t)
}

func turnOf(ctx context.Context) *turn {
	t, _ := ctx.Value(turnKey{}).(*turn)
	return t
}

// await waits for the turn if the response has that many records. Once it has returned false, the query must be dropped.
func (t *turn) await(records int) bool {
	if t == nil {
		return true
	}
	if t.dropped || records <= freeRecords {
		return !t.dropped
	}
	ctx, cancel := context.WithTimeout(t.ctx, turnTimeout-t.waited)
	defer cancel()
	start := time.Now()
	err := t.pass.Step(ctx, t.server.cfg.Gate, cpugate.Query, t.client)
	t.waited += time.Since(start)
	if errors.Is(err, context.DeadlineExceeded) {
		refusal := cpugate.Overdue("a large DNS response", turnTimeout, "Let resolvers cache responses (dns_config.service_ttl)")
		_ = t.server.cfg.Ledger.Record(t.client, refusal) // the client cannot be told
	}
	t.dropped = err != nil
	return !t.dropped
}

// end frees the turn, which a query must do before it waits for anything else.
func (t *turn) end() {
	if t != nil {
		t.pass.End()
	}
}
