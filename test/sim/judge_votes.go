// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

const (
	// keepsVoteFor is how long a server that has only failed remains a voter.
	keepsVoteFor = 15 * time.Minute
	// settledVote is how many samples must have a vote before it counts. A promotion may be lost with its leader.
	settledVote = 3
)

// interruptions are the verbs after which a server returns with its data, without having left.
var interruptions = []schedule.Verb{
	schedule.Kill, schedule.Stop, schedule.PowerCut, schedule.Pause, schedule.Isolate, schedule.Start, schedule.Upgrade,
	schedule.Cut, schedule.DropLarge, schedule.Firewall, schedule.SlowLink, schedule.StepClock,
	schedule.Readdress, schedule.SwapAddresses, schedule.Transfer,
}

// upheavals are the verbs that may affect the membership of servers that they do not name.
var upheavals = []schedule.Verb{schedule.Abandon, schedule.Recover, schedule.Return, schedule.Replace, schedule.Rebuild, schedule.Copy}

// excuses records, since the cluster last settled, which servers had more than an interruption.
type excuses struct {
	mu      sync.Mutex
	since   time.Time
	servers map[*machine]bool
}

// reset starts a new period.
func (x *excuses) reset() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.since, x.servers = time.Now(), map[*machine]bool{}
}

// age returns the time since the cluster last settled.
func (x *excuses) age() time.Duration {
	x.mu.Lock()
	defer x.mu.Unlock()
	return time.Since(x.since)
}

// noteExcuses is called before an event begins.
func (w *world) noteExcuses(e schedule.Event) {
	affected := w.machines(e.On)
	switch {
	case slices.Contains(upheavals, e.Verb), e.Verb == schedule.KeepMajority && e.By == schedule.Leave:
		affected = w.all
	case slices.Contains(interruptions, e.Verb), e.Verb == schedule.KeepMajority:
		return
	}
	w.excuses.mu.Lock()
	defer w.excuses.mu.Unlock()
	for _, s := range affected {
		w.excuses.servers[s] = true
	}
}

// excused reports whether a server may have lost its vote or its sessions for a good reason.
func (w *world) excused(s *machine) bool {
	if w.mayHaveLostWrites() || s.isDamaged() {
		return true
	}
	w.excuses.mu.Lock()
	defer w.excuses.mu.Unlock()
	return w.excuses.servers[s]
}

// A voteJudge requires that interruptions cost no votes, and that autopilot is not healthy while a member lacks its vote.
type voteJudge struct {
	w       *world
	samples map[*machine]int // in how many consecutive samples each server has voted
}

func (j *voteJudge) check() {
	w := j.w
	voters := w.voters()
	if len(voters) == 0 || w.Failed() {
		return
	}
	var entitled []*machine
	for _, s := range w.members() {
		if j.samples[s] >= settledVote && !w.excused(s) {
			entitled = append(entitled, s)
		}
	}
	least := len(entitled)
	if w.findsServers() && least%2 == 0 { // one of an even number may seem to have been replaced
		least--
	}
	if len(voters) < least && w.config.DemoteAfter == 0 && w.excuses.age() < keepsVoteFor {
		w.Fail("the voters were %v and are now %v, although the others have only failed", namesOf(entitled), namesOf(voters))
	}
	samples := map[*machine]int{}
	for _, s := range voters {
		samples[s] = j.samples[s] + 1
	}
	j.samples = samples
	j.checkAutopilot()
}

// checkAutopilot asks the leader for its health while a member waits for its vote.
func (j *voteJudge) checkAutopilot() {
	w := j.w
	leader := w.leader("default")
	if leader == nil {
		return
	}
	before := leader.configuration("default")
	i := slices.IndexFunc(before, func(m api.RaftServer) bool { return !m.Voter && slices.Contains(w.members(), w.byName[m.Node]) })
	if i < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	healthy := leader.autopilotHealth(ctx) == nil
	if healthy && w.leader("default") == leader && slices.Equal(leader.configuration("default"), before) {
		w.Fail("autopilot is healthy, although %s waits for its vote", before[i].ID)
	}
}
