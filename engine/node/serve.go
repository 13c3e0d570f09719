// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Serve implements forward.Handler.
func (p *partition) Serve(kind forward.Kind, body []byte, to forward.Sink) {
	v := p.view.Load()
	if !v.self {
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
		return
	}
	if kind == forward.KindApply {
		if why := p.compactor.Refuses(p.machine, body); why != "" {
			to.Send(&forward.Reply{Outcome: forward.Refused, Text: why})
			return
		}
		if p.refusesLoad(body) {
			to.Send(&forward.Reply{Outcome: forward.Busy})
			return
		}
		body, refusal := p.screenLocks(v, body)
		if refusal != nil {
			to.Send(refusal)
			return
		}
		switch err := p.co.submit(body, to); {
		case errors.Is(err, contract.ErrBusy):
			to.Send(&forward.Reply{Outcome: forward.Busy})
		case err != nil:
			to.Send(&forward.Reply{Outcome: forward.NotLeader})
		}
		return
	}
	q, tail, err := forward.DecodeRead(body)
	switch {
	case err != nil:
		to.Send(&forward.Reply{Outcome: forward.Refused, Text: "the query does not parse"})
	case !v.ready:
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	case kind == forward.KindConsistentRead && tail.Term == v.term && p.trans.ConfirmedBy(tail.ID, v.term):
		to.Send(p.read(q))
	case kind == forward.KindConsistentRead || v.confirm:
		p.verify.submit(verifiedRead{q, v, to})
	case p.trans.HasLease(v.term):
		to.Send(p.read(q))
	case time.Since(p.trans.LeaseStart(v.term)) < p.leaseTime: // round trips are longer than maxReadLease
		p.verify.submit(verifiedRead{q, v, to})
	default:
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}

// read answers a query as a leader that may. A list is only begun: who asked
// reads it, so that nobody who has others to answer does.
func (p *partition) read(q kv.Query) *forward.Reply {
	if !q.Kind.IsList() {
		return &forward.Reply{Outcome: forward.OK, Answer: p.machine.Read(q)}
	}
	return &forward.Reply{Outcome: forward.OK, Scan: p.machine.Scan(q)}
}
