// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/membership"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

var (
	// ErrBusy is returned by Apply and Read if a queue is full. The request had no effect.
	ErrBusy = contract.ErrBusy
	// ErrQuota is returned by Apply for a command that would add data beyond Limits.DataQuota. It had no effect.
	ErrQuota = admission.ErrQuota
	// ErrStopping is returned for requests that a shutdown interrupts.
	ErrStopping = contract.ErrStopping
	// ErrLogDamaged is returned by Start if an entry of the log cannot be read, or a file of a partition is corrupt and was
	// not repaired. In that case the error also wraps a *vfs.CorruptError.
	ErrLogDamaged = contract.ErrLogDamaged
	// ErrRepairPending is returned by Start if a file is corrupt, and the other servers do not permit the repair yet.
	// The caller should try again later.
	ErrRepairPending = membership.ErrRejoinLater
	// ErrLogLost is returned by Start if the log of a bootstrapped partition is gone, and with it votes and acknowledged entries.
	ErrLogLost = membership.ErrLogLost
	// ErrOrder is returned by Start if a store holds the log of a partition that does not match its position in
	// Config.Stores.
	ErrOrder = stores.ErrOrder
	// ErrPeers is returned by Start if peers.json cannot be used. Nothing was changed.
	ErrPeers = membership.ErrPeers
	// ErrStays is returned by Leave if the cluster needs the server's vote.
	ErrStays = membership.ErrStays
	// ErrFailed wraps the background failure that stopped a node. Wait returns it.
	ErrFailed = frontend.ErrFailed
)
