// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// PoolKey is the key of the node metadata that names a node's pool.
const PoolKey = "holdfast-pool"

// ErrOtherPool is returned for a node that belongs to a pool other than the caller's.
var ErrOtherPool = errors.New("the node belongs to a pool")

// CheckPool returns ErrOtherPool unless the caller may change a node that records the given pool. The empty name stands for the
// cluster, whose nodes may move to any pool.
func CheckPool(node, recorded, caller string) error {
	if recorded == "" || recorded == caller {
		return nil
	}
	return &problem.Cause{What: "a node cannot move out of its pool", Why: "node " + node + " belongs to the pool " + recorded, Err: ErrOtherPool,
		Next: "Remove it from these nodes, which leaves it in that pool."}
}
