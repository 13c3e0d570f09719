// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Condition returns the verdict on the replica's store. It reads memory only.
func (r *Replica) Condition() api.Condition { return health.JudgeStore(r.storeFacts()) }

func (r *Replica) storeFacts() health.StoreFacts {
	facts := r.opts.Log.Facts()
	if guard := r.guard.Load(); guard != nil {
		facts.Wait = max(facts.Wait, guard.Stalled())
	}
	facts.Snapshots = r.compactor.SnapshotFacts()
	facts.Full = r.DiskFull() != nil
	if r.opts.DamagedFile != nil {
		facts.DamagedFile = r.opts.DamagedFile()
	}
	return facts
}

// stalled reports whether raft is blocked by the disks.
func (r *Replica) stalled() bool { return r.Condition().Blocked }

// withCondition adds a fault of the store to an error that it may explain.
func (r *Replica) withCondition(err error) error {
	c := r.Condition()
	if !health.Faulty(c) {
		return err
	}
	return fmt.Errorf("%w, and its store is %s", err, c.State) // the reason has paths, and readiness needs no token
}

// Fitness returns how well this server could lead, and the reason unless it is fit. It does not block.
func (r *Replica) Fitness() (placement.Fitness, string) {
	condition := r.Condition()
	trouble := r.troubles.recent()
	fitness := placement.FitnessOf(condition)
	switch {
	case fitness >= placement.AtRisk:
	case trouble != "":
		return placement.AtRisk, trouble
	case fitness == placement.Fit && r.Ready() != nil && r.leaderInfo.Load().Addr != "": // without a leader, no server is ready
		return placement.Impaired, "it is not ready"
	}
	return fitness, condition.Reason
}

// TestDisk returns how long a write to the log takes. The replica must be running.
func (r *Replica) TestDisk(ctx context.Context) (time.Duration, error) {
	took, err := r.votes.Rewrite(ctx)
	if err != nil {
		return took, err
	}
	// The side disk may have acknowledged the write. On an idle server, it is also the first to meet a hanging data disk. So
	// wait until that disk has completed its call, or the verdict shows that it has not.
	acknowledged := time.Now()
	poll(ctx, func() bool {
		facts := r.storeFacts()
		return facts.Call <= time.Since(acknowledged) || health.JudgeStore(facts).State != api.StoreWorking
	})
	return took, nil
}
