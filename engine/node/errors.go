// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/stores"
)

var (
	// ErrBusy is returned by Apply and Read if a queue is full. The request had no effect.
	ErrBusy = contract.ErrBusy
	// ErrLogDamaged is returned by Start if an entry of the log cannot be read.
	ErrLogDamaged = contract.ErrLogDamaged
	// ErrStopping is returned to requests that meet a node on its way down.
	ErrStopping = contract.ErrStopping
	// ErrLogLost is returned by Start where the log of a bootstrapped
	// partition is gone: votes and acknowledged entries went with it.
	ErrLogLost = errors.New("the raft log is gone")
	// ErrOrder is returned by Start if a store holds the log of another partition than its position in Config.Stores selects.
	ErrOrder = stores.ErrOrder
	// ErrFailed wraps what ended an engine by itself; Wait returns it.
	ErrFailed = errors.New("the engine failed")
)
