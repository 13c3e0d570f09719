// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"fmt"
	"iter"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A restore of keys (kv.OpRevert or kv.OpRestoreKeys) holds a claim like any other write. It differs in three ways:
//
//   - The sizes may come from the stage or the history. They remain valid until it is applied, because the state machine leaves a
//     key alone that has changed since.
//   - It can be of any size, so it must fit below the total quota, which a single write may cross.
//   - The keys that it deletes or shrinks make room for the others, so that a full prefix can return to an earlier state. While
//     its claim is held, other writes to those keys wait: they seem to add nothing, but would take that room a second time.

// checkRestoreKeys is Check for a restore of keys. Its cost grows with the number of changes that the restore undoes.
func (c *Claims) checkRestoreKeys(encoded []byte) (*Claim, error) {
	cmd, _, err := kv.DecodeCommand(encoded)
	if err != nil {
		return nil, err
	}
	edits, err := c.editsOf(&cmd)
	if err != nil {
		return nil, err
	}
	q := c.quota
	claim, quotas := &Claim{claims: c}, q.prefixQuotas()
	staged := cmd.Op == kv.OpRevert && cmd.Key != ""
	var growth int64
	for e, added := range edits {
		growth += added
		if staged && added >= 0 {
			claim.addStaged(quotas, e.Key, added)
		} else {
			claim.add(quotas, e.Key, e.Bytes(), added < 0)
		}
	}
	used := q.sum((*kv.StateMachine).Bytes)
	if q.limit > 0 && growth > 0 && used+growth > q.limit {
		return nil, fmt.Errorf("%w: the restore adds %s, %s. %s", ErrQuota, mebibytes(growth), q.describe(used), health.Next(health.RemedyDataQuota))
	}
	if len(claim.shares) == 0 {
		return nil, nil
	}
	return claim, nil
}

// editsOf returns what a restore would write, and how much each key would grow.
func (c *Claims) editsOf(cmd *kv.Command) (iter.Seq2[kv.Edit, int64], error) {
	if cmd.Op == kv.OpRevert {
		r, err := cmd.Revert()
		if r.StagedAt > c.state.Index() { // parts in flight would not be counted
			return nil, fmt.Errorf("%w: the commit names the index %d, at which no part has been staged yet", kv.ErrInvalid, r.StagedAt)
		}
		return c.state.EditsOf(r), err
	}
	point, err := cmd.RestorePoint()
	return func(yield func(kv.Edit, int64) bool) {
		differences, _ := c.state.History().Differences(point, kv.Unpaced) // the state machine refuses a restore with a gap
		for _, d := range differences {
			if !yield(d.Edit(), d.Growth()) {
				return
			}
		}
	}, err
}

// addStaged adds the growth of a staged key to the size of the empty key, which never exists. Other writes wait while a claim
// is decided, so it must not list a million keys. The growth cannot rise, because any change of the key cancels its edit.
func (claim *Claim) addStaged(quotas []prefixQuota, key []byte, growth int64) {
	for _, q := range quotas {
		if q.matches(key) {
			share := claim.shareOf(q)
			share.sizes[""] += growth
			share.bytes += growth
		}
	}
}

// stageShare limits the stages of all partitions to 1/stageShare of the data quota. That fits whatever the history can hold.
const stageShare = 3

// checkStage limits the memory of a revert that is being prepared. The quotas apply to its commit.
func (c *Claims) checkStage(encoded []byte) error {
	cmd, _, err := kv.DecodeCommand(encoded)
	if err != nil {
		return err
	}
	limit := c.quota.limit / stageShare
	continues := cmd.Flags > 0
	if limit > 0 && continues && c.quota.sum((*kv.StateMachine).StageBytes) > limit {
		return fmt.Errorf("%w: one restore or undo can write at most %s. Select fewer keys at a time", ErrQuota, mebibytes(limit))
	}
	return nil
}

// freedLocked returns the bytes that a share frees in the current state. certain omits the keys that a held claim may write
// again afterwards. Both are zero unless the share is that of a restore.
func (c *Claims) freedLocked(share *prefixShare) (all, certain int64) {
	if len(share.shrinks) == 0 {
		return 0, 0
	}
	claimed := c.largestSizesLocked(share.prefix, nil)
	for key := range share.shrinks {
		freed := max(c.state.KeyBytes(key)-share.sizes[key], 0)
		all += freed
		if _, contested := claimed[key]; !contested {
			certain += freed
		}
	}
	return all, certain
}

// awaitsRestoreLocked reports whether a share has a key that a restore in flight deletes or shrinks.
func (c *Claims) awaitsRestoreLocked(share *prefixShare) bool {
	account := c.mu.accounts[share.prefix]
	if account == nil {
		return false
	}
	for _, restore := range account.shrinking {
		for key := range share.sizes {
			if restore.shrinks[key] {
				return true
			}
		}
	}
	return false
}
