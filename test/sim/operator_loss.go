// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// resolveLosses ends an episode in which servers have forgotten something. If writes were lost, it requires the status to say
// so, and replaces the stores of the quarantined servers as the manual describes.
func (w *world) resolveLosses() {
	if !w.mayHaveForgottenVotes() {
		return
	}
	w.await("every server follows a leader or is quarantined", convergeTime, w.followOrQuarantined)
	if w.mayHaveLostWrites() {
		w.judgeLossReport()
		w.replaceQuarantined()
	}
	l := w.losses
	l.Lock()
	ended := l.episode
	l.episode = episode{forgot: map[*machine]bool{}}
	clear(l.known)
	l.Unlock()
	w.ballots.candidates.Clear() // a term that every server has forgotten is used again
	if ended.resume != nil {
		l.excuse(ended.from)
		ended.resume()
	}
}

// quarantined reports whether a running server has stopped serving a partition.
func (s *machine) quarantined() bool {
	n := s.running()
	if n == nil || n.Ready() == nil {
		return false
	}
	status := n.Stores()
	return slices.ContainsFunc(status.Partitions(), func(p api.Partition) bool { return p.Quarantined() })
}

// divideByQuarantine omits the members that the operator has given up.
func (w *world) divideByQuarantine() (serving, quarantined []*machine) {
	for _, s := range w.members() {
		switch {
		case s.removed.Load(), s.abandoned.Load():
		case s.quarantined():
			quarantined = append(quarantined, s)
		default:
			serving = append(serving, s)
		}
	}
	return serving, quarantined
}

// followOrQuarantined returns nil once no further server can be quarantined.
func (w *world) followOrQuarantined(ctx context.Context) error {
	serving, quarantined := w.divideByQuarantine()
	for _, s := range serving {
		if s.running() == nil {
			return fmt.Errorf("%s is not running", s.name)
		}
	}
	if len(serving) <= len(quarantined) {
		return nil
	}
	if err := w.writeAll(ctx, serving[0]); err != nil {
		return err
	}
	for _, p := range w.config.Partitions() {
		for _, s := range serving {
			if !slices.Equal(s.lastEntry(p), serving[0].lastEntry(p)) {
				return fmt.Errorf("the logs of %s end at %v on %s, and at %v on %s", p, s.lastEntry(p), s.name, serving[0].lastEntry(p), serving[0].name)
			}
		}
	}
	return nil
}

// judgeLossReport requires the status to report the loss if a server knows of it. Either side of a fork may prevail.
func (w *world) judgeLossReport() {
	verdict := health.Judge(w.Observe(), time.Now())
	for _, at := range w.witnesses() {
		if !slices.ContainsFunc(verdict.Findings, func(f health.Finding) bool { return f.Kind == health.LostWrites && f.Partition == at.partition }) {
			w.Fail("%s had applied writes to %s that a leader lacked, and the status does not say so: %v", at.name, at.partition, verdict.Findings)
		}
	}
}

const reportedLosses = "losses that the status reported"

// replaceQuarantined gives the quarantined servers empty stores. Without a quorum, it recovers the cluster first.
func (w *world) replaceQuarantined() {
	serving, quarantined := w.divideByQuarantine()
	if w.Failed() || len(quarantined) == 0 {
		return
	}
	w.Count(reportedLosses)
	if len(serving) > len(quarantined) {
		down(quarantined, (*machine).reset)()
		w.awaitMembers(slices.Concat(serving, quarantined))
		return
	}
	w.abandon(schedule.Event{Verb: schedule.Abandon, On: namesOf(quarantined)})
	w.recovered = func() {} // resolveLosses restarts the clients
	w.restartWithPeers(schedule.Event{Verb: schedule.Recover, On: namesOf(serving)})
	w.replaceLost()
}
