// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// checksRestoresPath is a route that exists on every server that, as the leader, applies the quotas to a restore of keys.
	checksRestoresPath = "/quota/restores"
	// checksRestoresTimeout is how long a server waits for that route.
	checksRestoresTimeout = 2 * time.Second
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

// checkForOlderLeader applies the quotas to a restore of keys on this server, unless the leader confirms that it does so. A
// leader of release 0.4.0 does not, so a restore during a rolling upgrade would otherwise have no limit.
func (r *Replica) checkForOlderLeader(ctx context.Context, cmd kv.Command) error {
	ctx, cancel := context.WithTimeout(ctx, checksRestoresTimeout)
	defer cancel()
	local := func(feature.Leader) error { return nil }
	remote := func(ctx context.Context, to peernet.Peer) error {
		return r.Ask(ctx, to, http.MethodGet, checksRestoresPath, new(struct{}))
	}
	confirmed := r.OnLeader(ctx, local, remote) == nil
	if confirmed {
		return nil
	}
	return r.claims.CheckLocally(kv.AppendCommand(nil, &cmd))
}
