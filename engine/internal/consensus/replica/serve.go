// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// smallLoad is the size up to which a leader never defers a load command. This lets keep-alives through, without which a
// deferred restore would expire.
const smallLoad = 1 << 10

// Serve implements forward.Handler.
func (r *Replica) Serve(kind forward.Kind, body []byte, to forward.Sink) {
	v := r.leaderInfo.Load()
	if !v.Self {
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
		return
	}
	if kind == forward.KindApply {
		r.write(body, to)
		return
	}
	if forward.IsProbe(body) {
		to.Send(forward.ProbeReply(r.cannotCommit()))
		return
	}
	if method, path, ok := forward.DecodeRoute(body); ok {
		r.rpc.serveShortcut(method, path, to)
		return
	}
	q, tail, err := forward.DecodeRead(body)
	switch {
	case err != nil:
		to.Send(&forward.Reply{Outcome: forward.Refused, Text: "cannot parse the query"})
	case !v.Ready:
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	case kind == forward.KindConsistentRead && tail.Term == v.Term && r.trans.ConfirmedBy(tail.ID, v.Term):
		r.respond(q, to)
	case kind == forward.KindConsistentRead || v.confirm:
		r.confirmer.submit(pendingRead{q, v, to})
	case r.trans.HasLease(v.Term):
		r.respond(q, to)
	case time.Since(r.trans.LeaseStart(v.Term)) < r.opts.Timing.LeaderLeaseTimeout: // round trips are longer than maxReadLease
		r.confirmer.submit(pendingRead{q, v, to})
	default:
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}

// write admits a command and queues it for the log.
func (r *Replica) write(cmd []byte, to forward.Sink) {
	if r.deferWrites.Load() || r.belowFloor() || r.mayMissHistory() {
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
		return
	}
	if op := kv.OpOf(cmd); op == kv.OpRestoreKeys || op == kv.OpRevert {
		r.admitRestoreKeys(cmd, to)
		return
	}
	r.admit(cmd, to)
}

// admit proposes a command if the disks and the quotas have room for it.
func (r *Replica) admit(cmd []byte, to forward.Sink) {
	if reply := r.checkSpace(cmd); reply != nil {
		to.Send(reply)
		return
	}
	claim, err := r.claims.Check(cmd)
	if err != nil {
		to.Send(&forward.Reply{Outcome: forward.Refused, Text: err.Error()})
		return
	}
	if r.refusesLoad(cmd) {
		to.Send(&forward.Reply{Outcome: forward.Busy})
		return
	}
	if claim != nil {
		r.writeClaimed(claimedWrite{cmd, claim, to})
		return
	}
	r.propose(cmd, nil, to)
}

// mayMissHistory reports whether the log that this leader replays after its start may still enable the history of keys. A new
// entry would then lack its time, and the history would date its changes before the restart.
func (r *Replica) mayMissHistory() bool {
	return !r.fresh.caughtUp.Load() && !r.leaderInfo.Load().Ready && !r.machine.History().Enabled()
}

// propose passes a command that fits the quotas through the features' checks to the coalescer, and reports whether that
// has taken it, together with its claim. Otherwise it has replied.
func (r *Replica) propose(cmd []byte, claim *admission.Claim, to forward.Sink) bool {
	for _, admit := range r.hooks.admit {
		if err := admit(cmd); err != nil {
			to.Send(&forward.Reply{Outcome: forward.Refused, Text: err.Error()})
			return false
		}
	}
	err := r.coalescer.submit(cmd, r.machine.Work(cmd, contract.MaxEntryBytes), claim, to)
	switch {
	case errors.Is(err, contract.ErrBusy):
		to.Send(&forward.Reply{Outcome: forward.Busy})
	case err != nil:
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
	return err == nil
}

const (
	// largeRead is the work (kv.StateMachine.QueryWork) from which a query is evaluated in a goroutine of its own.
	largeRead = 64 << 10
	// maxLargeReads limits how many such queries may wait. Their senders may have given up.
	maxLargeReads = 1024
)

// largeReads makes large queries take turns.
type largeReads struct {
	turn    sync.Mutex
	waiting atomic.Int32
}

// respond sends the result of read. Its caller also serves the writes of a follower, or all consistent reads, so large
// transactions are evaluated elsewhere, one at a time.
func (r *Replica) respond(q kv.Query, to forward.Sink) {
	if r.machine.QueryWork(q, largeRead) < largeRead {
		to.Send(r.read(q))
		return
	}
	if r.largeReads.waiting.Add(1) > maxLargeReads {
		r.largeReads.waiting.Add(-1)
		to.Send(&forward.Reply{Outcome: forward.Busy})
		return
	}
	started := r.Spawn(func() {
		defer r.largeReads.waiting.Add(-1)
		r.largeReads.turn.Lock()
		defer r.largeReads.turn.Unlock()
		if r.stopping.Load() {
			to.Send(&forward.Reply{Outcome: forward.NotLeader})
			return
		}
		to.Send(r.read(q))
	})
	if !started {
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}

// read serves a query. The caller has checked that this leader may serve reads. For a list, read only opens a scan and
// leaves the iteration to the requester, so that a long list does not delay other requests.
func (r *Replica) read(q kv.Query) *forward.Reply {
	for i := range r.hooks.features {
		if admit := r.hooks.features[i].AdmitRead; admit != nil {
			if err := admit(q); err != nil {
				return &forward.Reply{Outcome: forward.Refused, Text: err.Error()}
			}
		}
	}
	if !q.Kind.IsList() {
		return &forward.Reply{Outcome: forward.OK, Answer: r.machine.Read(q)}
	}
	return &forward.Reply{Outcome: forward.OK, Scan: r.machine.Scan(q)}
}

// refusesLoad reports whether the leader defers a part of a restore because its store is stalled. The side disk has
// little capacity, and client writes are more urgent.
func (r *Replica) refusesLoad(cmd []byte) bool {
	return len(cmd) > smallLoad && (kv.OpOf(cmd) == kv.OpLoad || kv.OpOf(cmd) == kv.OpStage) && r.Condition().State == api.StoreStalled
}
