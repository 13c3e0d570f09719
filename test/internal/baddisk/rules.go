// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// outageLimit is the time of rule 2.
const outageLimit = 3 * time.Second

// Limits are the times that the rules allow.
type Limits struct {
	Outage   time.Duration // rule 2
	Naming   time.Duration // rule 3
	Recovery time.Duration // rule 4
	// Noisy is true if healthy disks can be late, as on a busy machine. Transient findings may then name them.
	Noisy bool
}

// Guaranteed are the limits of guarantees.md. Only a test in virtual time can assert them.
var Guaranteed = Limits{Outage: outageLimit, Naming: time.Minute, Recovery: 2 * time.Minute}

// judgeKeys applies rule 1: no acknowledged write is lost. In a cluster that has not recovered, it covers the servers that
// claim to be ready.
func (r *run) judgeKeys(recovered bool, servers ...Server) {
	for _, s := range servers {
		if !recovered && !slices.Contains(r.status.verdict.Ready, s.Name) {
			continue
		}
		err := r.await(r.limits.Outage, func() error { return r.writes.check(r.t.Context(), s.Name) })
		if err != nil {
			r.t.Errorf("rule 1: %v", err)
		}
	}
}

// judgeOutage applies rule 2: writes resume in time if a majority has a working disk.
func (r *run) judgeOutage(o outage) {
	if o.counted() > r.limits.Outage {
		r.t.Errorf("rule 2: no write to %s for %v from %s: %v", o.partition, o.lasted, o.began.Format("04:05.000"), o.err)
	}
}

// judgeNaming applies the first half of rule 3: status names the disk that is at fault. It also waits for the findings to
// end that ask the user to check the disk of a healthy server.
func (r *run) judgeNaming() {
	var want []string
	if !r.leavesNoTrace() {
		want = append(want, r.victim.Dirs[r.Disk])
	}
	if r.PeerDamaged {
		want = append(want, r.peer.Dirs[Data])
	}
	err := r.await(r.limits.Naming, func() error {
		for _, disk := range want {
			if _, ok := r.status.named[disk]; !ok {
				return fmt.Errorf("no finding has named %s", disk)
			}
		}
		for _, f := range r.status.verdict.Findings {
			if f.Node != r.victim.Name && (f.Kind == health.Lagging || f.Kind == health.NotServing) {
				return fmt.Errorf("%s is blamed", f.Node)
			}
		}
		return nil
	})
	if err != nil {
		r.t.Errorf("rule 3: %v; the status is %v", err, r.status)
	}
}

// judgeBlame applies the second half of rule 3: status has named no other disk at any time.
func (r *run) judgeBlame() {
	for disk, f := range r.status.named {
		if !r.status.faulty[disk] && (!r.limits.Noisy || !f.Transient) {
			r.t.Errorf("rule 3: the healthy disk %s was named: %v", disk, f)
		}
	}
}

// judgeRecovery applies rule 4: full failure tolerance returns without an operator.
func (r *run) judgeRecovery() (recovered bool) {
	r.watch(pollInterval)
	err := r.await(r.limits.Recovery, r.status.healthy)
	if err != nil {
		r.t.Errorf("rule 4: %v", err)
	}
	return err == nil
}

// judgeTolerance tests what the status claims: the victim starts from its own files, and replaces the witness in the quorum.
func (r *run) judgeTolerance() {
	r.note("the witness stops, and the victim restarts")
	r.cluster.Stop(r.witness.Name)
	r.cluster.Stop(r.victim.Name)
	r.start(r.victim)
	for _, partition := range r.Partitions() {
		err := r.await(r.limits.Recovery, func() error { return r.cluster.Put(r.t.Context(), r.victim.Name, partition, "last", "") })
		if err != nil {
			r.t.Errorf("rule 4: the status was healthy, but the victim cannot replace the witness: %v; the status is %v", err, r.status)
			return
		}
	}
	r.judgeKeys(true, r.victim, r.peer)
}
