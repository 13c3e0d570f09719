// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// prefixReportPath is the leader's route for admission.Claims.Report.
const prefixReportPath = "/quota/prefixes"

// A claimQueue holds the writes under prefix quotas that cannot be decided yet, because the leader has not applied the entries
// of its predecessor, or because of other writes in flight.
type claimQueue struct {
	*admission.Claims
	arrived chan struct{} // writeClaimed → decideClaims; depth 1; never closed
	// silence is set once this partition's leader has not reported in time.
	silence atomic.Pointer[silence]

	mu struct {
		sync.Mutex
		arrivals []claimedWrite // those that decideClaims has not taken yet
		bytes    int            // of all waiting commands
		deciding bool           // decideClaims runs
	}
}

// A silence is a request for a report that timed out.
type silence struct {
	leader string // empty if there was none
	at     time.Time
}

// askAgainAfter is how long a leader that did not report in time is left alone.
const askAgainAfter = 30 * time.Second

// lasts reports whether asking now would probably time out too.
func (s *silence) lasts(v *LeaderInfo) bool {
	return s != nil && s.leader == v.ID && (v.ID == "" || time.Since(s.at) < askAgainAfter)
}

type claimedWrite struct {
	cmd   []byte
	claim *admission.Claim
	to    forward.Sink
}

func (q *claimQueue) init(claims *admission.Claims) {
	q.Claims = claims
	q.arrived = make(chan struct{}, 1)
}

// writeClaimed proposes, refuses or queues a write under a prefix quota.
func (r *Replica) writeClaimed(w claimedWrite) {
	q := &r.claims
	q.mu.Lock()
	verdict := admission.ErrUndecided
	if r.leaderInfo.Load().Ready {
		verdict = q.Try(w.claim, q.mu.deciding)
	}
	if errors.Is(verdict, admission.ErrUndecided) {
		verdict = r.queueClaimLocked(w)
	}
	q.mu.Unlock()
	r.concludeClaim(w, verdict)
}

// queueClaimLocked returns admission.ErrUndecided if it has queued the write.
func (r *Replica) queueClaimLocked(w claimedWrite) error {
	q := &r.claims
	if q.mu.bytes+len(w.cmd) > contract.MaxQueuedBytes {
		return contract.ErrBusy
	}
	if !q.mu.deciding && !r.Spawn(r.decideClaims) {
		return contract.ErrNotLeader
	}
	w.cmd = bytes.Clone(w.cmd)
	q.mu.deciding = true
	q.mu.arrivals = append(q.mu.arrivals, w)
	q.mu.bytes += len(w.cmd)
	select {
	case q.arrived <- struct{}{}:
	default:
	}
	return admission.ErrUndecided
}

// concludeClaim acts on the verdict on a write.
func (r *Replica) concludeClaim(w claimedWrite, verdict error) {
	switch {
	case verdict == nil:
		if !r.propose(w.cmd, w.claim, w.to) {
			w.claim.Release()
		}
	case errors.Is(verdict, admission.ErrUndecided):
	case errors.Is(verdict, admission.ErrQuota):
		w.to.Send(&forward.Reply{Outcome: forward.Refused, Text: verdict.Error()})
	case errors.Is(verdict, contract.ErrBusy):
		w.to.Send(&forward.Reply{Outcome: forward.Busy})
	default:
		w.to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}

// decideClaims decides on the queued writes in rounds, until none is left.
func (r *Replica) decideClaims() {
	var waiting []claimedWrite
	for {
		waiting = r.claims.withArrivals(waiting)
		if len(waiting) == 0 {
			return
		}
		leaderInfo, start := r.leaderInfo.Load(), time.Now()
		var undecided []claimedWrite
		for i, verdict := range r.claimVerdicts(leaderInfo, waiting) {
			r.concludeClaim(waiting[i], verdict)
			if errors.Is(verdict, admission.ErrUndecided) {
				undecided = append(undecided, waiting[i])
			}
		}
		waiting = undecided
		if len(waiting) > 0 {
			r.awaitClaimRound(leaderInfo, time.Since(start))
		}
	}
}

// withArrivals appends the new writes to those that still wait. If there are none at all, decideClaims must return.
func (q *claimQueue) withArrivals(waiting []claimedWrite) []claimedWrite {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting = append(waiting, q.mu.arrivals...)
	q.mu.arrivals = nil
	q.mu.deciding = len(waiting) > 0
	q.mu.bytes = 0
	for _, w := range waiting {
		q.mu.bytes += len(w.cmd)
	}
	return waiting
}

func (r *Replica) claimVerdicts(leaderInfo *LeaderInfo, waiting []claimedWrite) []error {
	var verdict error
	switch {
	case !leaderInfo.Self || r.ctx.Err() != nil || r.deferWrites.Load():
		verdict = contract.ErrNotLeader
	case !leaderInfo.Ready:
		verdict = admission.ErrUndecided
	default:
		claims := make([]*admission.Claim, len(waiting))
		for i, w := range waiting {
			claims[i] = w.claim
		}
		return r.claims.Decide(r.ctx, claims)
	}
	return slices.Repeat([]error{verdict}, len(waiting))
}

// awaitClaimRound returns when another round may have a different result. The last one took the given time.
func (r *Replica) awaitClaimRound(leaderInfo *LeaderInfo, took time.Duration) {
	released, arrived := r.claims.Released(), r.claims.arrived
	var pause <-chan time.Time
	if r.claims.Shared() {
		// Two leaders whose announcements exclude each other must not repeat them at the same time.
		released, arrived = nil, nil
		pause = time.After(time.Millisecond + rand.N(4*min(took, 100*time.Millisecond)+time.Millisecond)) // jitter
	}
	select {
	case <-released:
	case <-arrived:
	case <-pause:
	case <-leaderInfo.Changed:
	case <-r.ctx.Done():
	}
}

// prefixReport returns the usage of the prefixes if this server leads, as a read would.
func (r *Replica) prefixReport() (admission.PrefixReport, error) {
	v := r.leaderInfo.Load()
	if !v.Ready {
		return nil, contract.ErrNotLeader
	}
	leased := !v.confirm && r.trans.HasLease(v.Term)
	if !leased && r.trans.Confirm(v.Term) != nil {
		return nil, contract.ErrNotLeader
	}
	return r.claims.Report(), nil
}

// askPrefixReport returns the prefixReport of the current leader. Only the first call waits for a leader that does not respond.
func (r *Replica) askPrefixReport(ctx context.Context) (report admission.PrefixReport, err error) {
	asked := r.leaderInfo.Load() // a leader that is elected during the wait is not to blame for it
	if r.claims.silence.Load().lasts(asked) {
		return nil, contract.ErrNoLeader
	}
	local := func(feature.Leader) (err error) {
		report, err = r.prefixReport()
		return err
	}
	remote := func(ctx context.Context, to peernet.Peer) error {
		return r.Ask(ctx, to, http.MethodGet, prefixReportPath, &report)
	}
	err = r.OnLeader(ctx, local, remote)
	switch {
	case err == nil:
		r.claims.silence.Store(nil)
	case ctx.Err() != nil:
		r.claims.silence.Store(&silence{leader: asked.ID, at: time.Now()})
	}
	return report, err
}
