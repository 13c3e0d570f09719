// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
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
	// ErrOrder is returned by Start where a store holds the log of another
	// partition than its place in Config.Stores gives it: an empty log would be
	// begun beside an old one, and votes and acknowledged entries forgotten.
	ErrOrder = errors.New("the stores are given in another order than they were made in, or one is left out")
	// ErrFailed wraps what ended an engine by itself; Wait returns it.
	ErrFailed = errors.New("the engine failed")
)
