// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package judge holds a cluster to the guarantees that can be checked from outside, in virtual time or with real processes.
//
// A Judge sees each event of a schedule, and derives from them what must hold. It applies the four rules of
// docs/design/guarantees.md:
//
//  1. No acknowledged write is lost (writes.go).
//  2. Writes resume in time (writes.go).
//  3. Status names the disk that is at fault, and no other (naming.go).
//  4. Full failure tolerance returns without an operator (judge.go).
//
// The times of rules 2 and 3 are promised for one bad disk, and situation.go decides whether that is the case. Everything
// else applies to every schedule. Claims checks that "ready" and "healthy" are true, and a Journal collects the findings.
package judge

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A Server is a name and the directories that the engine is configured with.
type Server struct {
	Name string
	Dirs map[baddisk.Disk]string
}

// A Cluster is running nodes. An engine that exits is started again, as by a host agent. Its methods are called concurrently.
type Cluster interface {
	// Resolve and Begin are those of schedule.Stage. The Judge handles Put and AwaitNamed.
	Resolve(name, partition string) schedule.Names
	Begin(e schedule.Event) (end func())

	// Servers returns the current members.
	Servers() []Server
	// Observe returns what `holdfast status` learns from their agents and engines.
	Observe() []health.Node
	// Tidy removes what the clients have done wrong on purpose, and what status rightly reports.
	Tidy()
	Put(ctx context.Context, server, partition, key, value string) error
	// List returns the keys and values under a prefix in a server's own state.
	List(ctx context.Context, server, partition, prefix string) (map[string]string, error)
}

// Limits are the times that the rules allow.
type Limits struct {
	Outage   time.Duration // rule 2
	Naming   time.Duration // rule 3
	Recovery time.Duration // rule 4
	// Noisy is true if healthy disks can be late, as on a busy machine. Transient findings may then name them.
	Noisy bool
}

// Guaranteed are the limits of guarantees.md. Only a test in virtual time can assert them.
var Guaranteed = Limits{Outage: baddisk.OutageLimit, Naming: time.Minute, Recovery: 2 * time.Minute}

// A Judge judges one run of a schedule. It implements schedule.Stage.
type Judge struct {
	*Journal
	cluster Cluster
	config  schedule.Cluster
	limits  Limits
	serial  atomic.Int64 // numbers the keys

	mu struct {
		sync.Mutex // never held during a call of the cluster
		situation
		status       *status              // the latest
		seen         map[string]bool      // the findings that the journal has
		faulty       map[string]bool      // the disks that had a fault, and whether status may still name them
		damaged      map[string]bool      // the disks whose damage may be found at any later time
		excused      time.Time            // when the time of rule 2 last did not run
		unnamed      []*duty              // the faults that status has yet to name
		acknowledged []write              // by the cluster
		waiting      map[string]time.Time // by partition: when the first write after the last acknowledgement was sent
	}
}

// New returns the judge of a cluster with the given configuration.
func New(journal *Journal, cluster Cluster, config schedule.Cluster, limits Limits) *Judge {
	j := &Judge{Journal: journal, cluster: cluster, config: config, limits: limits}
	j.mu.seen = map[string]bool{}
	j.mu.faulty = map[string]bool{}
	j.mu.damaged = map[string]bool{}
	j.mu.waiting = map[string]time.Time{}
	return j
}

// Follow waits for a healthy cluster, runs the events under observation, and waits until the cluster is healthy again.
func (j *Judge) Follow(events []schedule.Event) {
	j.judgeRecovery()
	if j.Failed() {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() { j.watchStatus(ctx) })
	watching.Go(func() { j.watchWrites(ctx) })
	schedule.Follow(j, events)
	cancel()
	watching.Wait()
}

// Resolve implements schedule.Stage.
func (j *Judge) Resolve(name, partition string) schedule.Names {
	return j.cluster.Resolve(name, partition)
}

// Begin implements schedule.Stage.
func (j *Judge) Begin(e schedule.Event) (end func()) {
	j.Count(strings.TrimSpace(fmt.Sprint("events: ", e.Verb, " ", e.Fault)))
	switch e.Verb {
	case schedule.Put:
		j.putText(e.Text, e.Bytes)
		return nil
	case schedule.AwaitNamed:
		j.await("rule 3: status names the bad disks", j.limits.Naming, j.named)
		return nil
	case schedule.Settle:
		j.cluster.Begin(e)
		j.judgeRecovery()
		return nil
	case schedule.Recover:
		defer j.ForgetWrites()
	case schedule.Rebuild: // its snapshot has the earlier ones
		defer j.ForgetWritesSince(time.Now())
	}
	forget := j.observe(e)
	lift := j.cluster.Begin(e)
	if lift == nil {
		return nil
	}
	return func() {
		lift()
		forget()
	}
}

// observe tells the rules about an event that is about to begin. The result tells them of its end.
func (j *Judge) observe(e schedule.Event) (end func()) {
	servers := j.cluster.Servers()
	j.mu.Lock()
	defer j.mu.Unlock()
	j.noteFaultyLocked(e, servers)
	duty := j.expectNamingLocked(e, servers)
	j.mu.begin(&e)
	return func() {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.releaseLocked(duty)
		j.mu.end(&e)
	}
}

// await is Journal.Until for a history without findings.
func (j *Judge) await(what string, limit time.Duration, check func(context.Context) error) {
	if !j.Failed() {
		j.Until(what, limit, max(RequestTime, j.limits.Outage), check)
	}
}

// judgeRecovery applies rule 4. A cluster that has passed it begins a new situation.
func (j *Judge) judgeRecovery() {
	j.await("rule 4: the cluster is healthy", j.limits.Recovery, func(context.Context) error {
		now := readStatus(j.cluster)
		if err := now.healthy(); err != nil {
			j.cluster.Tidy()
			return err
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		j.mu.status = now
		j.acquitLocked()
		j.mu.situation = newSituation(j.config, len(now.servers))
		return nil
	})
}

// Conclude applies rule 1, and then tests the tolerance that status claims: the servers that had bad disks start from their
// own files, and replace the healthiest ones in the quorum. It leaves a minority stopped.
func (j *Judge) Conclude() {
	if j.Failed() {
		return
	}
	j.mu.Lock()
	sound, suspect := j.sortServersLocked()
	tolerance := j.mu.status.tolerance()
	j.mu.Unlock()
	all := slices.Concat(sound, suspect)
	j.judgeKeys(all)

	stopped, rest := all[:tolerance], all[tolerance:]
	restarted := all[max(tolerance, len(sound)):]
	j.Note("%v stop, and %v restart", stopped, restarted)
	j.cluster.Begin(schedule.Event{Verb: schedule.Stop, On: slices.Concat(stopped, restarted)})
	j.cluster.Begin(schedule.Event{Verb: schedule.Start, On: restarted})
	for _, partition := range j.config.Partitions() {
		j.await("rule 4: a bare majority accepts a write", j.limits.Recovery, func(ctx context.Context) error {
			return j.put(ctx, rest[len(rest)-1], partition, "last")
		})
	}
	j.judgeKeys(rest)
}

// sortServersLocked separates the servers whose disks never had a fault from the others.
func (j *Judge) sortServersLocked() (sound, suspect []string) {
	for _, s := range j.mu.status.servers {
		_, data := j.mu.faulty[s.Dirs[baddisk.Data]]
		_, side := j.mu.faulty[s.Dirs[baddisk.Side]]
		if data || side {
			suspect = append(suspect, s.Name)
		} else {
			sound = append(sound, s.Name)
		}
	}
	return sound, suspect
}
