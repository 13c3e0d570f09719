// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// randomStore returns the report of an engine with random measurements.
func randomStore(random *rand.Rand) *api.Store {
	durations := []time.Duration{0, 0, lateCall, 2 * SlowCall, api.Hanging, stallTime}
	facts := StoreFacts{
		Wait:      durations[random.IntN(len(durations))],
		WaitLimit: 2 * lateCall,
		Call:      durations[random.IntN(len(durations))],
		OnSide:    random.IntN(2) == 0,
		KeepsUp:   random.IntN(2) == 0,
	}
	if random.IntN(4) == 0 {
		facts.WriteError = "input/output error"
	}
	log := api.Failover{Active: api.Primary, HungNS: int64(facts.Call), PrimaryError: facts.WriteError, KeepsUp: facts.KeepsUp}
	log.Sides = []api.Side{{Armed: true, Healthy: random.IntN(4) > 0}}
	if facts.OnSide {
		log.Active = api.Secondary
	}
	return &api.Store{Failover: log, Condition: JudgeStore(facts)}
}

// The test fails if the findings follow Failover.Verdict, which does not know that a log on its side disk is blocked.
func TestFindingsFollowTheVerdictOnAStore(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 0))
	for range 2000 {
		s := randomStore(random)
		c := s.Condition
		var f Finding
		findings := dataDisk(s, time.Now())
		reported := len(findings) > 0
		if reported {
			f = findings[0]
		}
		critical := reported && f.Severity == Critical
		for fault, occurs := range map[string]bool{
			"a working store has a finding":           c.State == api.StoreWorking && reported,
			"a slow or hanging store has no finding":  (c.State == api.StoreSlow || hangs(c)) && !reported,
			"a store that is not faulty is critical":  !Faulty(c) && critical,
			"a hang that blocks raft is not critical": c.Blocked && hangs(c) && !critical,
			"a hang of both disks is not critical":    hangs(c) && !s.Failover.Sides[0].Healthy && !critical,
			"a lasting stall is transient":            LastingStall(s) && f.Transient,
			"a stalled store is harmless":             c.State == api.StoreStalled && f.Harmless,
		} {
			if occurs {
				t.Fatalf("%s: %+v with the log %+v has the findings %+v", fault, c, s.Failover, findings)
			}
		}
	}
}
