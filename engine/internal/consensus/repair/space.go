// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"fmt"
	"path/filepath"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

// rejoinSpace finds space on a data disk for the leader's snapshot and the one that follows it.
type rejoinSpace struct {
	store, dir string
	lineage    *lineage.Record // which the leader must share; nil if it is unknown
	size       func() space.Size
	snapshot   int64 // the expected size of the leader's
}

func newRejoinSpace(store, dir string, record *lineage.Record, size func() space.Size) rejoinSpace {
	return rejoinSpace{store: store, dir: dir, lineage: record, size: size, snapshot: raftlog.LargestSnapshot(dir)}
}

// spare returns how many bytes would be left for new data after the rejoin, if nothing were deleted.
func (s rejoinSpace) spare() int64 {
	return space.Plan(space.Usage{Size: s.size(), Snapshot: s.snapshot}).Spare - s.snapshot
}

// expired returns the evidence that has to give way once the leader has permitted the rejoin.
func (s rejoinSpace) expired() []damage.KeptFile {
	expired, _ := damage.Expire(damage.KeptInStore(s.store, filepath.Base(s.dir)), s.spare(), func(aside string) damage.Copy {
		if s.lineage == nil || !continues(s.lineage.ID, aside) {
			return damage.Unproven
		}
		return damage.OnLeader
	})
	return expired
}

// check returns damage.ErrNoSpace if the rejoin does not fit even in place of the partition's data and the evidence.
func (s rejoinSpace) check() error {
	spare := s.spare() + damage.Bytes(s.expired())
	if s.lineage != nil && continues(s.lineage.ID, s.dir) {
		spare += damage.ReplacedBytes(s.dir)
	}
	if spare < 0 {
		return fmt.Errorf("%w for the repair, which needs %d MB more. Enlarge the disk of %s, or delete other files from it",
			damage.ErrNoSpace, (-spare)>>20+1, s.store)
	}
	return nil
}

// free deletes as much evidence as the rejoin needs. The leader must have permitted it.
func (s rejoinSpace) free(log hclog.Logger) { deleteEvidence(s.expired(), log) }
