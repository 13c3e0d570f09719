// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import (
	"context"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// An exclusive lets one shared computation run at a time. Those that wait lend it their turns at the gate. The zero value is free.
type exclusive struct {
	holder atomic.Pointer[cpugate.Shared]
}

// enter fails only if ctx, which is that of s, is done.
func (x *exclusive) enter(ctx context.Context, s *cpugate.Shared) error {
	for !x.holder.CompareAndSwap(nil, s) {
		holder := x.holder.Load()
		if holder == nil {
			continue
		}
		if err := holder.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// leave must be followed by s.Finish. It does nothing unless s has entered.
func (x *exclusive) leave(s *cpugate.Shared) { x.holder.CompareAndSwap(s, nil) }
