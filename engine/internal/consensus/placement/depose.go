// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

// An election interrupts all clients, so a leader in trouble steps down only if that helps: a majority must work
// without it, and the successor must be healthier. There are two kinds of evidence. Acknowledgements cost nothing, and
// rule out followers whose disks are as slow as the leader's. They can be out of date, so a Check then confirms the
// others.
//
// The leader's own trouble must not hide the majority from it, because its heartbeats prevent an election. A stalled leader
// may be unable to send entries, so in a long stall only the checks count. A follower that the leader cannot reach counts if
// one that works reaches it, or if the leader's entries are lost too.

const (
	// speedupFactor is the factor by which a follower's disk must be faster than the leader's. With equal disks, a write that
	// queues behind others already takes two or three times as long.
	speedupFactor = 4
	// fastWrite is the longest append of a healthy disk.
	fastWrite = 100 * time.Millisecond
	// stallPause is the initial backoff between attempts to step down for a stall. A stall that has lasted for longStall
	// overrides the backoff and the acknowledgements.
	stallPause = time.Second
	longStall  = 3 * time.Second
	// fullPause is the initial backoff of a leader that is short of space. maxLinkPause limits that of one with bad links.
	fullPause    = 125 * time.Millisecond
	maxLinkPause = time.Minute
	// ackTime is how long a follower with working disks has to acknowledge entries, in addition to the writes themselves.
	ackTime = time.Second
	// unansweredLimit is how long the checks of a follower must keep failing before the network is blamed.
	unansweredLimit = time.Second
	// checkLifetime, plus a multiple of a check's own duration, is the age at which the check is repeated.
	checkLifetime = 3 * time.Second
	// reportLag is how long the check of one follower may still count another that has failed.
	reportLag = Window + 2*checkLifetime
	// maxPauseDoublings limits the backoff.
	maxPauseDoublings = 4
	// ForgetTroubleAfter is the time without an attempt after which a Backoff starts over.
	ForgetTroubleAfter = 5 * time.Minute
)

// A Trouble is a reason for a leader to step down. The zero value means that the leader is healthy.
type Trouble int

// The troubles, the most urgent first.
const (
	Stalled      Trouble = iota + 1 // no disk completes a write
	Uncommitted                     // the followers respond, but do not acknowledge entries
	Requested                       // an operator, leader placement, a demotion, a rejoin or a shutdown requests a transfer
	ShortOfSpace                    // the leader has to refuse new data
	BadLinks                        // a majority cannot write through the leader
	Damaged                         // the leader may be unable to read what a follower needs
	BadDisk                         // the store is not working, but the leader still commits
)

// Forced reports whether the trouble rules out an orderly transfer, in which the successor first receives the whole log.
func (t Trouble) Forced() bool { return t == Stalled || t == Uncommitted }

// A Symptom is the state of one trouble.
type Symptom struct {
	Trouble Trouble
	// For is how long the trouble has lasted while this server leads, and Limit how long it is tolerated without backoff.
	For, Limit time.Duration
	Backoff    Backoff
	// Blocked means that the leader's own disks are stalled while its entries are Uncommitted.
	Blocked bool
	// SharedLatency is not 0 if the log is on its side disk only because both of its disks have this latency.
	SharedLatency time.Duration
	// Cause describes a trouble that is not Forced.
	Cause string
	// To is the only acceptable successor of a Requested transfer, or empty.
	To string
	// Commit is the commit index at the start of the trouble. CheckTime is how long a healthy follower needs for a check.
	Commit    uint64
	CheckTime time.Duration
}

// A Backoff records a server's attempts to step down for one trouble.
type Backoff struct {
	Count int           // attempts so far
	Age   time.Duration // of the last attempt
}

func (b Backoff) double(d time.Duration) time.Duration { return d << min(b.Count, maxPauseDoublings) }

// A Follower is another voter as the leader sees it.
type Follower struct {
	ID       string
	Responds bool
	// Silence is the time since it last acknowledged a request.
	Silence time.Duration
	// Connected means that it reports working links to a majority.
	Connected bool
	// Last is the last index that it has acknowledged, and Complete whether that covers all committed entries.
	Last     uint64
	Complete bool
	// Storing is how long it has lacked entries without acknowledging any. Stored is how long its recent
	// acknowledgements took.
	Storing, Stored time.Duration
	// Tried means that a recent leadership transfer to it failed.
	Tried bool
	// Reported is the grade in its last periodic report, which may be out of date. A Check takes precedence.
	Reported Fitness
	// Check is its latest disk check, or nil.
	Check *Check
	// Unanswered is how long its checks have kept failing, from the first failure to the latest.
	Unanswered time.Duration
}

// A Check is a follower's response to a request to test its disks.
type Check struct {
	// Age is the time since the response.
	Age    time.Duration
	Report Report
	Disk   DiskTest
}

// A DiskTest is the result of one write to a server's log.
type DiskTest struct {
	// Written is false if the write failed, did not complete in time, or was skipped because the server is unfit.
	Written bool             `json:"written"`
	Skipped bool             `json:"skipped,omitempty"`
	Took    time.Duration    `json:"took,omitempty"`
	Last    lineage.Position `json:"last"` // the end of the log
}

// Took returns the duration of the test write, or 0 without one. c may be nil.
func (c *Check) Took() time.Duration {
	if c == nil {
		return 0
	}
	return c.Disk.Took
}

// Health is the input of a leader's decision to step down.
type Health struct {
	Symptoms  []Symptom // the most urgent first
	Followers []Follower
}

// A Verdict is what a leader does about its trouble. The zero value means no action.
type Verdict struct {
	Trouble Trouble
	// To is the successor. If it is empty and Why is not, the leader would step down but has no healthier successor.
	To, Why string
	// Check lists the followers that must test their disks. With IfFit, those that are unfit to lead need not write.
	Check []string
	IfFit bool
}

// Decide returns the verdict for the most urgent trouble that has a successor, or else for the first that needs evidence.
func (h *Health) Decide() Verdict {
	var pending Verdict
	for _, s := range h.Symptoms {
		switch v := s.decide(h.Followers); {
		case v.To != "":
			return v
		case len(pending.Check) == 0 && (len(v.Check) > 0 || pending.Why == ""):
			pending = v
		}
	}
	return pending
}

func (s Symptom) decide(followers []Follower) Verdict {
	switch s.Trouble {
	case Requested, ShortOfSpace, BadLinks, Damaged:
		return s.bestAvailable(followers)
	default:
		return s.healthier(followers)
	}
}

// healthier decides for a trouble that the followers may have too, so that a move helps only if they are proven healthier.
func (s Symptom) healthier(followers []Follower) Verdict {
	limit := s.limit()
	if s.For <= limit/2 || (s.Trouble == Uncommitted && slices.ContainsFunc(followers, s.catchesUp)) {
		return Verdict{}
	}
	v := Verdict{Trouble: s.Trouble, IfFit: s.Trouble == BadDisk}
	// The leader may be unable to store a vote, and it must not be needed for commits either.
	quorum := (len(followers)+1)/2 + 1
	working, silent := filter(followers, s.seemsToWork), 0
	// A network that loses this leader's entries may also keep it from connecting to a follower that the others reach. That
	// follower may as well be down, and an election would then only stop the reads too, so the leader waits longer.
	if s.Trouble == Uncommitted && s.For > 2*limit {
		silent = len(filter(followers, func(f Follower) bool { return !f.Responds }))
	}
	if len(working)+silent >= quorum && slices.ContainsFunc(working, s.seemsHealthier) {
		v.Check = s.renewChecks(working, v.IfFit)
	} else {
		working = nil
	}
	if s.For <= limit {
		return v
	}
	working = filter(working, s.works)
	// The network may be fine if the followers that work receive entries or may be installing a snapshot, or if the leader's own
	// disks hold back the acknowledgements. Only their reports then show that a silent follower is up.
	if s.Blocked || !slices.ContainsFunc(working, func(f Follower) bool { return f.Complete && f.Storing > 0 }) {
		silent = min(silent, reachedOnlyBy(working, followers))
	}
	successors := filter(working, func(f Follower) bool { return !f.Tried && s.seemsHealthier(f) && s.isHealthier(f) })
	if len(working)+silent < quorum || len(successors) == 0 {
		if len(v.Check) == 0 {
			v.Why = s.describe()
		}
		return v
	}
	to := slices.MinFunc(successors, s.rank)
	return Verdict{Trouble: s.Trouble, To: to.ID, Why: s.describe() + ", and " + evidence(to)}
}

// reachedOnlyBy returns how many followers are silent to the leader, but respond to one of those that work.
func reachedOnlyBy(working, followers []Follower) (most int) {
	// A follower counts the leader but not itself, so it reports this number if it reaches the same servers as the leader.
	heard := len(filter(followers, func(f Follower) bool { return f.Silence <= reportLag }))
	for _, f := range working {
		if f.Check != nil {
			most = max(most, f.Check.Report.Peers-heard)
		}
	}
	return most
}

// renewChecks removes the checks that are not evidence about this trouble, and returns the followers that need a new one.
func (s Symptom) renewChecks(followers []Follower, ifFit bool) (due []string) {
	for i := range followers {
		f := &followers[i]
		if c := f.Check; c != nil {
			predates := c.Age+c.Took() > s.For
			lacksWrite := c.Disk.Skipped && !ifFit
			if predates || lacksWrite {
				f.Check = nil
			}
		}
		if f.Check == nil || f.Check.Age > checkLifetime+speedupFactor*f.Check.Took() {
			due = append(due, f.ID)
		}
	}
	return due
}

// limit returns how long the trouble is tolerated.
func (s Symptom) limit() time.Duration {
	b := s.Backoff
	if b.Count == 0 {
		return s.Limit
	}
	// afterPause returns how long the trouble will have lasted when the pause between attempts is over.
	afterPause := func(base time.Duration) time.Duration { return s.For + b.double(base) - b.Age }
	switch s.Trouble {
	case Stalled:
		return max(s.Limit, min(afterPause(stallPause), longStall))
	case Uncommitted: // a longer limit also lets a large entry pass over a slow link
		return b.double(s.Limit)
	case Requested:
		return s.Limit
	case ShortOfSpace:
		return max(s.Limit, afterPause(fullPause))
	case BadLinks:
		pause := min(s.Limit<<min(b.Count, 2*maxPauseDoublings), maxLinkPause)
		return max(s.Limit, s.For+pause-b.Age)
	default:
		return max(s.Limit, afterPause(s.Limit))
	}
}

// catchesUp reports whether a follower is acknowledging entries but has not yet reached the uncommitted ones.
func (s Symptom) catchesUp(f Follower) bool { return f.Storing > 0 && f.Storing < s.For/2 }

// seemsToWork reports whether a follower could be part of a majority, judging by its acknowledgements.
func (s Symptom) seemsToWork(f Follower) bool {
	switch s.Trouble {
	case Stalled:
		return f.Responds && (s.For > longStall || 2*f.Storing <= s.For)
	case Uncommitted: // on disks that are known to be this slow, a check would only delay the commit further
		return f.Responds && speedupFactor*f.Stored <= s.For
	default:
		return f.Responds
	}
}

// seemsHealthier reports whether a follower could be the successor, judging by its acknowledgements.
func (s Symptom) seemsHealthier(f Follower) bool {
	switch latency := max(f.Storing, f.Stored); s.Trouble {
	case Stalled:
		return s.For > longStall || (f.Complete && speedupFactor*latency <= s.For)
	case Uncommitted:
		return true // missing acknowledgements are the trouble itself
	default:
		return f.Complete && latency <= fastWrite && (s.SharedLatency == 0 || speedupFactor*latency <= s.SharedLatency)
	}
}

// works reports whether a follower's check confirms that it could be part of a majority.
func (s Symptom) works(f Follower) bool {
	switch c := f.Check; {
	case c == nil:
		// A follower whose disks hang still responds to checks. If it responds only to heartbeats, the network is at fault.
		return s.Trouble == Uncommitted && f.Unanswered >= unansweredLimit
	case s.Trouble == Uncommitted: // otherwise its disks may be the cause, or may have just recovered
		return c.Disk.Written && speedupFactor*c.Took() <= s.For && c.Age >= ackTime+2*c.Took()
	case s.Trouble == Stalled:
		return c.Disk.Written
	}
	return true // this leader can still vote and store entries
}

// isHealthier reports whether a follower's check confirms that it could be the successor.
func (s Symptom) isHealthier(f Follower) bool {
	switch c := f.Check; s.Trouble {
	case Stalled:
		return speedupFactor*c.Took() <= s.For
	case Uncommitted:
		return true
	default: // the test takes two flushes
		settled := c.Report.FitFor >= s.Limit
		fast := c.Disk.Written && c.Took() <= 2*fastWrite
		return f.fitness() == Fit && settled && fast
	}
}

func (s Symptom) describe() string {
	d := s.For.Round(time.Millisecond)
	switch s.Trouble {
	case Stalled:
		return fmt.Sprintf("the log has been waiting for its disks for %v", d)
	case Uncommitted:
		return fmt.Sprintf("no entry has been committed for %v", d)
	default:
		return s.Cause
	}
}

func evidence(f Follower) string {
	if f.Check == nil {
		return fmt.Sprintf("server %s responds to heartbeats, but not to checks of its disks", f.ID)
	}
	return fmt.Sprintf("server %s completed a test write in %v", f.ID, f.Check.Took().Round(10*time.Microsecond))
}

// filter returns a new slice with the followers that meet a condition.
func filter(followers []Follower, keep func(Follower) bool) []Follower {
	return slices.DeleteFunc(slices.Clone(followers), func(f Follower) bool { return !keep(f) })
}
