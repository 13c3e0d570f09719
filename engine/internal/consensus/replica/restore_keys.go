// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"bytes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
)

// admitRestoreKeys is admit for a restore of keys, whose size must be computed from the state. That needs the entries of all
// earlier leaders. It may also take long, and the caller serves all requests of a follower, so it runs in its own goroutine.
func (r *Replica) admitRestoreKeys(cmd []byte, to forward.Sink) {
	if !r.leaderInfo.Load().Ready {
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
		return
	}
	own := bytes.Clone(cmd)
	started := r.Spawn(func() { r.admit(own, to) })
	if !started {
		to.Send(&forward.Reply{Outcome: forward.NotLeader})
	}
}
