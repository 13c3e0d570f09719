// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfstest

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A Point is a moment at which the power is cut.
type Point struct {
	// Step is the number of changes before the point. Op is the next change; its Kind is 0 at the end of the run.
	Step   int
	Op     Op
	Policy Policy
}

// String describes the point, for messages.
func (p Point) String() string {
	if p.Op.Kind == 0 {
		return fmt.Sprintf("power cut at the end, %v", p.Policy)
	}
	return fmt.Sprintf("power cut at step %d before %v, %v", p.Step, p.Op, p.Policy)
}

// CrashPoints calls run on mem, and simulates a power failure before each change and at the end. For each such point it
// calls check with the resulting disk: once with LoseAll, once with KeepAll, and tears times with Tear.
//
// check runs in the goroutine that is about to make the change, and no other change starts meanwhile. It can therefore
// read variables in which run records what has been acknowledged. Goroutines that run starts must exit before it
// returns. CrashPoints returns the error of run.
func CrashPoints(mem *Mem, tears int, run func(vfs.FS) error, check func(Point, *Mem)) error {
	step := 0
	at := func(n int, op Op) {
		step = n + 1
		policies := []Policy{LoseAll(), KeepAll()}
		for seed := range tears {
			policies = append(policies, Tear(uint64(n*tears+seed)))
		}
		for _, p := range policies {
			check(Point{Step: n, Op: op, Policy: p}, mem.CrashClone(p))
		}
	}
	faults := NewFaults(mem)
	faults.OnChange(at)
	err := run(faults)
	faults.OnChange(nil)
	at(step, Op{})
	return err
}
