// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import (
	"fmt"
	"strings"
	"time"
)

// A Run has the outcome of forming the cluster, and then that of each step. It ends early with a step that has failed.
type Run []Outcome

// Completed reports whether the program has recovered from its last step, unaided or not.
func (r Run) Completed() bool {
	last := r[len(r)-1]
	return last.Stuck == "" || last.Remedied
}

// A Reference is the run of a program that Holdfast is compared with: Consul, or the latest release.
type Reference struct {
	Name string
	Run  Run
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
//  1. Holdfast recovers from a step unaided, unless the references are stuck at the same step. In a documented difference,
//     the remedy must recover it.
//  2. Its status is "healthy" only while applications are served.
//  3. A lock outlasts a step that leaves its holder and its session alone, unless the references lose it too.
//  4. A lock never has two holders.
//
// Only the references that have reached a step count for it. If none has, there is no excuse.
func Judge(s Sequence, references []Reference, holdfast Run) (violations []string) {
	for _, r := range references {
		if len(r.Run) == 0 || r.Run[0].Stuck != "" {
			violations = append(violations, r.Name+" did not form a cluster, so nothing was compared with it")
		}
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
		documented := len(layout.Remedies(step)) > 0
		if failure := misled(ours.Samples); failure != "" {
			report("the status stayed healthy although %s", failure)
		}
		if ours.LostLock && !endsSessions(step) {
			if unlike, excused := excuse(references, i, func(o Outcome) bool { return o.LostLock }); !excused {
				report("the application lost its lock%s", unlike)
			}
		}
		if ours.SecondHolder != "" {
			report("%s acquired the lock while the session of its holder existed", ours.SecondHolder)
		}
		if ours.Stuck != "" && (!documented || !ours.Remedied) {
			unlike, excused := excuse(references, i, func(o Outcome) bool { return o.Stuck != "" })
			switch {
			case documented:
				report("the documented remedy did not recover Holdfast: %s", ours.Stuck)
			case !excused:
				report("Holdfast did not recover%s: %s", unlike, ours.Stuck)
			}
			break
		}
		layout = layout.After(step)
	}
	return violations
}

// excuse reports whether some reference has reached a step, and all that have reached it have failed. unlike is a clause that
// names those that have not failed.
func excuse(references []Reference, step int, failed func(Outcome) bool) (unlike string, excused bool) {
	var better []string
	for _, r := range references {
		switch {
		case step >= len(r.Run):
		case failed(r.Run[step]):
			excused = true
		default:
			better = append(better, r.Name)
		}
	}
	if len(better) > 0 {
		return ", unlike " + strings.Join(better, " and "), false
	}
	return "", excused
}

// withForm returns the steps that a Run has outcomes for.
func (s Sequence) withForm() []Step { return append([]Step{{Verb: Form}}, s.Steps...) }

// endsSessions reports whether a step may end the session of the lock's holder in any program, depending on its timing.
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
