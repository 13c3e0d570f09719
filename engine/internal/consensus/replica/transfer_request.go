// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// ErrTransferPending means that the caller stopped waiting for a transfer, which may still succeed.
var ErrTransferPending = errors.New("the leadership transfer may still complete")

// errPreempted cancels an orderly transfer when the leader has to force one.
var errPreempted = fmt.Errorf("%w: a more urgent leadership transfer is in progress", contract.ErrRefused)

// A Transfer is a request to move leadership.
type Transfer struct {
	// Why is the reason, for the log.
	Why string
	// To is the ID of a voter. If it is empty, package placement chooses the successor.
	To string
	// Prepare, if set, is called at most once, when the successor is known. An error cancels the transfer.
	Prepare func(to raft.Server) error
}

// A transferRequest is a Transfer whose caller waits for the watchdog.
type transferRequest struct {
	Transfer

	ctx  context.Context
	term uint64     // in which the caller saw this server lead
	done chan error // the watchdog → the caller; depth 1; never closed

	// The watchdog sets these when it accepts the request.
	accepted time.Time
	commit   uint64 // the commit index, which the successor must reach
}

func (r *Replica) errNotLeading() error {
	return fmt.Errorf("%w: this node does not lead the partition %q", contract.ErrRefused, r.name)
}

func (t Transfer) errNoSuccessor() error {
	if t.To == "" {
		return fmt.Errorf("%w: no other voter responds, keeps up with the log and can write to its disks", contract.ErrRefused)
	}
	return fmt.Errorf("%w: server %q does not respond, or lags by more than %v, or cannot write to its disks",
		contract.ErrRefused, t.To, transferStep)
}
