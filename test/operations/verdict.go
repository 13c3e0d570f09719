// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"fmt"
	"time"
)

// A Run has the outcome of forming the cluster, and then that of each step. It ends early with a step that has failed.
type Run []Outcome

// Completed reports whether the program has recovered from its last step, unaided or not.
func (r Run) Completed() bool {
	last := r[len(r)-1]
	return last.Stuck == "" || last.Remedied
}

// An Outcome is how a program got through one step.
type Outcome struct {
	// Stuck says what did not recover without an operator. It is empty if everything did.
	Stuck string
	// Remedied means that everything recovered after the remedy of a documented difference.
	Remedied bool
	// LostLock means that the application no longer had its lock, with or without its session.
	LostLock bool
	// SecondHolder is the node that acquired the lock while the session of its holder existed, if any.
	SecondHolder string
	Samples      []Sample
}

// A Sample is what the status said when an application had just failed. A success is a sample that is not Misleading.
type Sample struct {
	At time.Duration
	// Misleading is the failure, if the status was "healthy".
	Misleading string
}

// statusLag is how long a status may be "healthy" while applications fail. It is four times the guarantee, because the
// machine may be busy.
const statusLag = time.Minute

// lockHolder is the client node whose application holds the lock.
const lockHolder = "c1"

// Judge returns how Holdfast's run breaks the rules:
//
//  1. Holdfast recovers from a step unaided, unless Consul is stuck at the same step. A step that Consul has not reached
//     is no excuse. In a documented difference, the remedy must recover it.
//  2. Its status is "healthy" only while applications are served.
//  3. A lock outlasts a step that leaves its holder and its session alone, unless Consul loses it too.
//  4. A lock never has two holders.
func Judge(s Sequence, consul, holdfast Run) (violations []string) {
	if len(consul) == 0 || consul[0].Stuck != "" {
		violations = append(violations, "Consul did not form a cluster, so nothing was compared")
	}
	layout := s.Start()
	for i, step := range s.withForm() {
		report := func(format string, args ...any) {
			violations = append(violations, fmt.Sprintf("step %d (%s): ", i, step)+fmt.Sprintf(format, args...))
		}
		if i >= len(holdfast) {
			report("Holdfast did not run it")
			break
		}
		ours := holdfast[i]
		var theirs Outcome
		if i < len(consul) {
			theirs = consul[i]
		}
		documented := len(layout.Remedies(step)) > 0
		if failure := misled(ours.Samples); failure != "" {
			report("the status stayed healthy although %s", failure)
		}
		if ours.LostLock && !theirs.LostLock && !endsSessions(step) {
			report("the application lost its lock")
		}
		if ours.SecondHolder != "" {
			report("%s acquired the lock while the session of its holder existed", ours.SecondHolder)
		}
		if ours.Stuck != "" && (!documented || !ours.Remedied) {
			switch {
			case documented:
				report("the documented remedy did not recover Holdfast: %s", ours.Stuck)
			case theirs.Stuck == "":
				report("Holdfast did not recover: %s", ours.Stuck)
			}
			break
		}
		layout = layout.After(step)
	}
	return violations
}

// withForm returns the steps that a Run has outcomes for.
func (s Sequence) withForm() []Step { return append([]Step{{Verb: Form}}, s.Steps...) }

// endsSessions reports whether a step may end the session of the lock's holder in either program, depending on its timing.
func endsSessions(step Step) bool {
	return step.Node == lockHolder || step.Verb == Rebuild || step.Verb == Upgrade
}

// misled returns the failure during which the status stayed "healthy" for longer than statusLag, if any.
func misled(samples []Sample) string {
	first := 0
	for i, sample := range samples {
		if sample.Misleading == "" {
			first = i + 1
		} else if sample.At-samples[first].At > statusLag {
			return sample.Misleading
		}
	}
	return ""
}
