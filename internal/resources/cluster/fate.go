// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// sighting is what a refresh has found at the location of a cluster.
type sighting struct {
	// Err is why the location could not be inspected. The other fields are then zero.
	Err error
	// Exists is set if the location holds a cluster whose destruction has not begun.
	Exists bool
	// SameID and SameName compare that cluster, or its remains, with the state.
	SameID, SameName bool
	// Loss is set if the cluster once had data, and none was found.
	Loss *totalLoss
	// Recorded is the ownership record of the existing cluster. It is nil if there is none or it could not be read.
	Recorded *platform.Ownership
}

// A fate is what a refresh concludes about the cluster in a state.
type fate int

const (
	fatePresent     fate = iota
	fateShared           // it is present, but another state has adopted it
	fateUnreachable      // the location does not respond
	fateUnusable         // the location responds, but cannot be inspected
	fateLost             // no data was found
	fateRebuilding       // an apply has begun to restore it
	fateDestroying       // its destruction was interrupted
	fateDisplaced        // the location holds another cluster
	fateGone             // the location holds nothing
	fateSuperseded       // a killed apply has destroyed it, and begun to create its replacement
	fateCeded            // a destroy has already found that another state owns it
)

// leavesState reports whether the refresh removes the cluster from the state. The next apply then creates an empty one.
func (f fate) leavesState() bool { return f == fateGone || f == fateSuperseded || f == fateCeded }

// fateOf decides what has become of a cluster, whose state has the given ownership.
func fateOf(s sighting, mine ownership) fate {
	switch {
	case run.IsUnreachable(s.Err), errors.Is(s.Err, env.ErrUnknown):
		return fateUnreachable
	case s.Err != nil:
		return fateUnusable
	case s.Loss != nil:
		return fateLost
	case !s.Exists && s.SameID:
		return fateDestroying
	case !s.Exists:
		return fateGone
	case !s.SameID && s.SameName && s.Recorded != nil && s.Recorded.Unfinished:
		return fateSuperseded
	case !s.SameID:
		return fateDisplaced
	case s.Recorded.Rebuilding(mine.OwnerID):
		return fateRebuilding
	case s.Recorded.Foreign(mine.OwnerID) && mine.Lost:
		return fateCeded
	case s.Recorded.Foreign(mine.OwnerID):
		return fateShared
	}
	return fatePresent
}
