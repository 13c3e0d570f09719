// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// trialBound is how long the engine of a new binary may take to become a full member, once it has read its data.
const trialBound = 3 * time.Minute

// observationGap is the longest time between two observations of a trial by an agent that is not blocked.
const observationGap = 2 * time.Minute

// trialClock tells whether the engine of a new program has had its time.
type trialClock struct {
	read time.Time // when an engine was last seen to read its data, within the time for that, or a stall was noticed
	seen time.Time // the previous observation
}

// restart gives the engine its full time again. A stalled disk is no evidence against a program.
func (c *trialClock) restart(now time.Time) { c.read = now }

// late takes note of the node as it is now, in a trial that began then.
func (c *trialClock) late(began, now time.Time, st agentapi.Status) bool {
	blocked := c.seen.After(began) && now.Sub(c.seen) > observationGap // by the boot disk
	if blocked || reads(st.Engine) && now.Sub(began) <= st.ReadTime() {
		c.restart(now)
	}
	c.seen = now
	return min(now.Sub(began), now.Sub(c.read)) > trialBound
}

// reads tells whether an engine is at its snapshots, or at the log that follows them.
func reads(e agentapi.Engine) bool {
	return e.State == agentapi.EngineStarting ||
		e.Stores != nil && slices.ContainsFunc(e.Stores.Stores, func(s api.Store) bool { return slices.ContainsFunc(s.Partitions, behind) })
}

func behind(p api.Partition) bool { return !health.CaughtUp(p.AppliedIndex, p.CommitIndex) }

// doubt says why an engine is not well, empty where nothing speaks against its program; over: nor will it be.
func doubt(e agentapi.Engine, s supervise.State) (why string, over bool) {
	switch e.State {
	case agentapi.EngineRunning:
		if len(e.Stores.Stores) == 0 && e.Leader == "" { // a client
			return "it cannot reach a leader", false
		}
		return unwell(e.Stores), false
	case agentapi.EngineStarting:
		return "it does not respond", false
	case agentapi.EngineFailed:
		switch {
		case s.Failures == 0, s.Idle: // the node keeps it back, or somebody stopped it by hand
		case s.Err != nil: // it was not even started
			return s.Err.Error(), true
		default:
			return cmp.Or(e.LastExit, "it exited"), true
		}
	}
	return "", false
}

// unwell says why an engine is no full member of its cluster, empty where it is.
func unwell(s *api.NodeStores) string {
	for _, st := range s.Stores {
		for _, p := range st.Partitions {
			switch {
			case p.Quarantined(): // no rollback: the previous binary may ignore the quarantine and serve the data
			case p.Error != "":
				return p.Error
			case p.Waiting != "":
				return p.Waiting
			case p.Leader == "":
				return "it has no leader for the partition " + p.Name
			case behind(p):
				return fmt.Sprintf("it is %d entries behind in the partition %s", p.CommitIndex-p.AppliedIndex, p.Name)
			}
		}
	}
	return ""
}
