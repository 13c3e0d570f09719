// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// allSightings returns every combination of what look can find.
func allSightings() []sighting {
	all := []sighting{{Err: context.DeadlineExceeded}, {Err: errors.New("permission denied")}}
	records := []*platform.Ownership{nil, {OwnerID: "mine"}, {OwnerID: "other"}, {OwnerID: "other", Unfinished: true}, new(platform.RebuildOwnership("mine", nil))}
	for bits := range 8 {
		s := sighting{Exists: bits&1 != 0, SameID: bits&2 != 0, SameName: bits&4 != 0}
		for _, loss := range []*totalLoss{{}, {Doubt: "a machine does not respond"}} {
			lost := s
			lost.Loss = loss
			all = append(all, lost)
		}
		for _, recorded := range records {
			if s.Exists || recorded == nil {
				s.Recorded = recorded
				all = append(all, s)
			}
		}
	}
	return all
}

// A cluster that leaves the state is created again, empty. That needs evidence that its data is gone or has another owner.
func TestLeavingTheStateNeedsEvidence(t *testing.T) {
	reached := map[fate]bool{}
	for _, s := range allSightings() {
		for _, mine := range []ownership{{OwnerID: "mine"}, {OwnerID: "mine", Lost: true}} {
			f := fateOf(s, mine)
			reached[f] = true
			ceded := mine.Lost && s.Recorded.Foreign(mine.OwnerID)
			completeOther := s.Exists && !s.SameID && (s.Recorded == nil || !s.Recorded.Unfinished)
			mustStay := s.Err != nil || s.Loss != nil || s.SameID && !ceded || completeOther
			if mustStay && f.leavesState() {
				t.Errorf("%+v with %+v leaves the state as %d", s, mine, f)
			}
			if after := mine.after(f, s); after.OwnerID != mine.OwnerID || after.Destroying && s.Exists {
				t.Errorf("%+v with %+v is recorded as %+v", s, mine, after)
			}
		}
	}
	for f := range fateCeded + 1 {
		if !reached[f] {
			t.Errorf("no sighting has the fate %d", f)
		}
	}
}
