// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
)

// A leader accepts new data only if its own disk and those of a majority have space for it.

// majoritySpace is the watchdog's latest verdict on the space of the followers.
type majoritySpace struct {
	space.Majority
	lasting bool // the followers have had the time to report again, and are still short
}

// judgeSpace publishes whether a majority can store new data.
func (w *watchdog) judgeSpace(now time.Time) {
	var followers []space.Follower
	for _, s := range w.r.followingVoters() {
		f := w.r.checker.Space(s.ID)
		silence := now.Sub(w.r.trans.Ack(s.ID).Sent)
		f.Absent = f.Absent || silence >= max(maxSuccessorSilence, w.r.opts.Timing.HeartbeatTimeout)
		followers = append(followers, f)
	}
	verdict := &majoritySpace{Majority: space.JudgeMajority(followers)}
	switch {
	case len(verdict.Short) == 0:
		w.shortSince = time.Time{}
	case w.shortSince.IsZero():
		w.shortSince = now
	default:
		verdict.lasting = now.Sub(w.shortSince) > w.searchTime()
	}
	before := w.r.troubles.majority.Swap(verdict)
	refused := before != nil && before.lasting
	switch {
	case verdict.lasting && !refused:
		p := verdict.problem(w.r.name)
		w.r.log.Error(p.What, "why", p.Why, "next", p.Next)
	case !verdict.lasting && refused:
		w.r.log.Info("enough followers have free space again")
	}
}

// problem returns why new data is refused, or nil. m may be nil.
func (m *majoritySpace) problem(partition string) *api.Problem {
	if m == nil || !m.lasting {
		return nil
	}
	p := &api.Problem{
		What:    fmt.Sprintf("a disk that partition %s needs for a majority is nearly full and takes no new data", partition),
		Why:     "voters without space: " + strings.Join(m.Short, ", "),
		Next:    "Delete keys, or free or enlarge the data disks of the voters without space",
		Failing: true,
	}
	if len(m.Absent) > 0 {
		p.Why += "; unavailable voters: " + strings.Join(m.Absent, ", ")
		p.Next += ", or bring back the unavailable ones"
	}
	return p
}

// checkSpace returns the reply to a command for which the disks lack space, or nil. Commands that add no data always pass.
func (r *Replica) checkSpace(cmd []byte) *forward.Reply {
	own := r.DiskFull()
	majority := r.troubles.majority.Load()
	short := majority != nil && len(majority.Short) > 0
	switch {
	case own == nil && !short, !r.machine.AddsData(cmd):
		return nil
	case own != nil && r.troubles.staysFull.Load():
		return &forward.Reply{Outcome: forward.Refused, Text: own.String()}
	case own == nil && majority.lasting:
		return &forward.Reply{Outcome: forward.Refused, Text: majority.problem(r.name).String()}
	}
	r.armWatchdog()
	return &forward.Reply{Outcome: forward.NotLeader} // the retry may find a successor with space, or a newer report
}

// DiskFull returns why this server's disk accepts no new data, or nil.
func (r *Replica) DiskFull() *api.Problem { return r.compactor.Full() }

// MajorityFull returns why this leader refuses new data on behalf of its followers, or nil.
func (r *Replica) MajorityFull() *api.Problem { return r.troubles.majority.Load().problem(r.name) }

// DiskSpare returns the bytes that are left for new data on this server and, if it leads, on a majority. It is negative if
// either is full, and 0 until it is known.
func (r *Replica) DiskSpare() int64 {
	spare := r.compactor.Spare()
	if majority := r.troubles.majority.Load(); majority != nil {
		return min(spare, majority.Spare)
	}
	return spare
}

// DiskCapacity returns the space.Budget.Capacity of the disks that make this leader refuse new data. A shortage that another
// leader or a newer report may end sets no limit.
func (r *Replica) DiskCapacity() int64 {
	capacity := int64(math.MaxInt64)
	if r.troubles.staysFull.Load() {
		capacity = r.opts.Log.Budget().Capacity
	}
	if majority := r.troubles.majority.Load(); majority != nil && majority.lasting {
		return min(capacity, majority.Capacity)
	}
	return capacity
}

// LogBytes returns the size of all entries that this process has applied.
func (r *Replica) LogBytes() int64 { return r.compactor.LogBytes() }
