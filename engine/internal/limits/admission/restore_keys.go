// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A restore of keys (kv.OpRestoreKeys) holds a claim like any other write. It differs in three ways:
//
//   - Its command has no values, so the sizes come from the history. They remain valid until it is applied, because the state
//     machine refuses it if one of its keys has changed since the diff.
//   - It can be of any size, so it must fit below the total quota, which a single write may cross.
//   - The keys that it deletes or shrinks make room for the others, so that a full prefix can return to an earlier state. While
//     its claim is held, other writes to those keys wait: they seem to add nothing, but would take that room a second time.

// checkRestoreKeys is Check for a restore of keys. Its cost grows with the number of changes that the restore undoes.
func (c *Claims) checkRestoreKeys(encoded []byte) (*Claim, error) {
	cmd, _, err := kv.DecodeCommand(encoded)
	if err != nil {
		return nil, err
	}
	point, err := cmd.RestorePoint()
	if err != nil {
		return nil, err
	}
	differences, _ := c.state.History().Differences(point, kv.Unpaced) // the state machine refuses a restore with a gap
	var growth int64
	for i := range differences {
		growth += differences[i].Growth()
	}
	q := c.quota
	used := q.sum((*kv.StateMachine).Bytes)
	if q.limit > 0 && growth > 0 && used+growth > q.limit {
		return nil, fmt.Errorf("%w: the restore adds %s, %s. %s", ErrQuota, mebibytes(growth), q.describe(used), health.Next(health.RemedyDataQuota))
	}
	claim := &Claim{claims: c}
	quotas := q.prefixQuotas()
	for _, d := range differences {
		created := kv.Difference{Past: d.Past} // its growth is the whole size of the restored key
		claim.add(quotas, []byte(d.Key), created.Growth(), d.Growth() < 0)
	}
	if len(claim.shares) == 0 {
		return nil, nil
	}
	return claim, nil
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

// CheckLocally applies the leader's rules to this server's copy of the data, without the writes in flight. It stands in for a
// leader of release 0.4.0, which expects that the server that receives a restore of keys has checked it.
func (c *Claims) CheckLocally(cmd []byte) error {
	claim, err := c.Check(cmd)
	if claim == nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, share := range claim.shares {
		freed, _ := c.freedLocked(share)
		_, growth := c.state.PrefixGrowth(share.prefix, share.sizes)
		if err := share.check(c.quota.prefixBytes(share.prefix), growth-freed); err != nil {
			return err
		}
	}
	return nil
}
