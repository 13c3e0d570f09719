// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/status"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/memlock"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
)

// firstLookBound is how long the status waits for a value that it has never read.
const firstLookBound = 2 * time.Second

// stayResident lets the agent report its status while the boot disk is stalled, until ctx is done.
func (a *Agent) stayResident(ctx context.Context) {
	resident.Keep(ctx)
	if p := memlock.Program().Problem("agent"); p != nil {
		a.log.Warn(p.What, "why", p.Why, "next", p.Next)
		a.unlocked = []agentapi.Problem{{Kind: p.Kind, What: p.What, Why: p.Why, Next: p.Next + ".", At: a.started, Beside: true}}
	}
	a.sum() // reads the whole binary now, so that the status need not read the disk later
}

// ownProblems returns the problems of the agent's own process.
func (a *Agent) ownProblems() (found []agentapi.Problem) {
	found = append(found, a.unlocked...)
	if a.opts.LogProblems != nil {
		for _, p := range a.opts.LogProblems.Problems() {
			found = append(found, agentapi.Problem{Kind: p.Kind, What: "agent: " + p.What, Why: p.Why, Next: p.Next + ".", At: time.Now(), Beside: true})
		}
	}
	return found
}

// lastKnown is a value that the status reads from files that can block, such as those on the boot disk. The zero value is ready.
type lastKnown[T any] struct {
	work status.Bounded
	mu   struct {
		sync.Mutex
		subject string
		value   T
		err     error // of the last get
	}
}

// get calls read and returns its result. If read blocks, get returns the previous result for the same subject. The
// first read of a subject gets more time, because there is no earlier result to return.
func (k *lastKnown[T]) get(subject string, read func() T) (value T) {
	bound := inspectTimeout
	k.mu.Lock()
	if k.mu.subject != subject && k.mu.err == nil {
		bound = firstLookBound
	}
	k.mu.Unlock()
	err := k.work.Do(subject, bound, func() error {
		fresh := read()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.mu.subject, k.mu.value = subject, fresh
		return nil
	})
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.err = err; k.mu.subject == subject {
		value = k.mu.value
	}
	return value
}

// problems returns a problem if the last call of get timed out. The cause may be a single slow read, so the problem is
// marked as transient (Passing).
func (k *lastKnown[T]) problems() []agentapi.Problem {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.mu.err == nil {
		return nil
	}
	return []agentapi.Problem{{
		Kind: string(health.BootDisk), What: "the boot disk is unresponsive", Why: k.mu.err.Error(), At: time.Now(), Beside: true, Passing: true,
		Next: "Check the disk. A running engine does not need it, but cannot be restarted until it responds.",
	}}
}

// needBootDisk refuses a restart while the disk of the node's directory is stalled: the engine would stop, and its
// successor could not start. Other errors, such as a full disk, do not prevent a start.
func (a *Agent) needBootDisk() error {
	err := a.disks.Do(a.opts.Dir, diskBound, func() error {
		f, err := os.CreateTemp(a.opts.Dir, ".probe-")
		if err != nil {
			return err
		}
		return errors.Join(os.Remove(f.Name()), f.Sync(), f.Close())
	})
	if !errors.Is(err, status.ErrNoAnswer) {
		return nil
	}
	return &problem.Cause{What: "the engine was not restarted, because the boot disk is unresponsive", Why: err.Error(), Next: "Check the disk, and try again when it responds."}
}
