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

// A trialClock decides when the trial of a new binary has timed out.
type trialClock struct {
	read time.Time // when a stall, or an engine loading its data within the allowed time, was last seen
	seen time.Time // the previous observation
	// inspected is the start of the last trial whose previous binary was found fit for a rollback.
	inspected time.Time
}

// restart gives the engine its full time again. A stalled disk is not evidence against a binary.
func (c *trialClock) restart(now time.Time) { c.read = now }

// late records an observation of the node, and reports whether the trial has timed out. began is the start of the
// trial.
func (c *trialClock) late(began, now time.Time, st agentapi.Status) bool {
	blocked := c.seen.After(began) && now.Sub(c.seen) > observationGap // the agent was blocked on the boot disk
	if blocked || isLoading(st.Engine) && now.Sub(began) <= st.ReadTime() {
		c.restart(now)
	}
	c.seen = now
	return min(now.Sub(began), now.Sub(c.read)) > trialBound
}

// isLoading reports whether the engine is still restoring snapshots or replaying its log.
func isLoading(e agentapi.Engine) bool {
	return e.State == agentapi.EngineStarting ||
		e.Stores != nil && slices.ContainsFunc(e.Stores.Stores, func(s api.Store) bool { return slices.ContainsFunc(s.Partitions, behind) })
}

func behind(p api.Partition) bool { return !health.CaughtUp(p.AppliedIndex, p.CommitIndex) }

// unhealthyReason returns why the engine is unhealthy, or "" if there is no evidence against its binary. over indicates that
// waiting will not help.
func unhealthyReason(e agentapi.Engine, s supervise.State) (why string, over bool) {
	switch e.State {
	case agentapi.EngineRunning:
		if len(e.Stores.Stores) == 0 && e.Leader == "" { // a client node
			return "it cannot reach a leader", false
		}
		return membershipProblem(e.Stores), false
	case agentapi.EngineStarting:
		return "it does not respond", false
	case agentapi.EngineFailed:
		switch {
		case s.Failures == 0, s.Idle: // the node is not ready, or the engine was stopped manually
		case s.Err != nil: // the process could not be started
			return s.Err.Error(), true
		default:
			return cmp.Or(e.LastExit, "it exited"), true
		}
	}
	return "", false
}

// membershipProblem returns why the engine is not a full member of its cluster, or "" if it is one.
func membershipProblem(s *api.NodeStores) string {
	for _, st := range s.Stores {
		for _, p := range st.Partitions {
			switch {
			case p.Quarantined(): // no rollback: the quarantine is kept on disk, whichever binary runs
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
