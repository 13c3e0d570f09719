// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Action is what a plan does with a step.
type Action string

// Actions.
const (
	Run    Action = "run"    // the step has never run
	Rerun  Action = "rerun"  // the step must run again; see Why
	Change Action = "change" // the step was edited since it last ran; see Changes
	Skip   Action = "skip"   // the step is complete, or does not apply to this node
	Forget Action = "forget" // the step is recorded but no longer wanted; nothing is undone
)

// Difference is an attribute of a step that differs from the recorded one.
type Difference struct {
	Attribute string `json:"attribute"`
	From      string `json:"from"`
	To        string `json:"to"`
}

// Decision is the planned action for one step.
type Decision struct {
	Step    string       `json:"step"`
	Action  Action       `json:"action"`
	Why     string       `json:"why"`
	Changes []Difference `json:"changes,omitempty"`
	// Unknown names the unavailable secrets that prevent the step from running.
	Unknown []string `json:"unknown,omitempty"`
	// forced means that the step runs with another one; see MakePlan. failed means that the step failed earlier and has not
	// been edited since.
	forced, failed bool
	hash           string
	attrs          map[string]string
}

// Runs reports whether the step will run.
func (d Decision) Runs() bool { return d.Action == Run || d.Action == Rerun || d.Action == Change }

// Plan has a decision for each wanted step, in order, followed by those for the steps that are only in the record,
// sorted by name.
type Plan []Decision

// Empty reports whether there is nothing to do.
func (p Plan) Empty() bool {
	return !slices.ContainsFunc(p, func(d Decision) bool { return d.Action != Skip })
}

// String returns one line for each step and one for each changed attribute.
func (p Plan) String() string {
	var b strings.Builder
	for _, d := range p {
		fmt.Fprintf(&b, "%-6s %s: %s\n", d.Action, d.Step, d.Why)
		if len(d.Unknown) > 0 {
			fmt.Fprintf(&b, "       no longer available: %s\n", strings.Join(d.Unknown, ", "))
		}
		for _, c := range d.Changes {
			fmt.Fprintf(&b, "       %s: %s → %s\n", c.Attribute, cmp.Or(c.From, "none"), cmp.Or(c.To, "none"))
		}
	}
	return b.String()
}

// Facts are the inputs of a plan other than the steps.
type Facts struct {
	Node   string
	Record Record
	Key    Key
	// Drift describes, for a file step, how its files have changed on disk, if they have.
	Drift map[string]string
	// UsedUntil names, for a file step, the last step after it that has moved, changed or deleted its files.
	UsedUntil map[string]string
	// Expired marks the uploads that have vanished from a temporary directory. Only the steps after them need them.
	Expired map[string]bool
}

// MakePlan decides what to do with each step. The steps must be valid.
//
// A step runs for its own reasons, or with another: after one that has a source or then = "all", or as part of a span. A
// span reaches from a file step to the last step that has changed its files, as when a file is written to /tmp and then moved.
// No part of it can run alone: the later steps would not find the file, or a new file would stay in /tmp.
func MakePlan(steps []Step, f Facts) Plan {
	plan := Plan{}
	wanted := map[string]bool{}
	for i := range steps {
		s := &steps[i]
		wanted[s.Name] = true
		entry, recorded := f.Record.Steps[s.Name]
		if !s.appliesTo(f.Node) {
			d := Decision{Step: s.Name, Action: Skip, Why: "not applicable to node " + f.Node}
			if recorded {
				d.Action, d.Why = Forget, "not applicable to node "+f.Node+"; its changes remain"
			}
			plan = append(plan, d)
			continue
		}
		plan = append(plan, decide(s, entry, recorded, f))
	}
	for more := true; more; {
		plan.forceFollowers(steps, f.Node)
		more = plan.forceSpans(steps, f)
	}
	for i := range steps {
		if plan[i].Runs() {
			plan[i].Unknown = steps[i].unknown()
		}
	}
	for _, name := range slices.Sorted(maps.Keys(f.Record.Steps)) {
		if !wanted[name] {
			plan = append(plan, Decision{Step: name, Action: Forget, Why: "no longer among the steps; its changes remain"})
		}
	}
	return plan
}

// force makes those of the steps from index first to last run that apply to the node. It reports whether that adds any.
func (p Plan) force(steps []Step, first, last int, node, why string) (added bool) {
	for i := first; i <= last; i++ {
		if !steps[i].appliesTo(node) {
			continue
		}
		if p[i].Action == Skip {
			p[i].Action, p[i].Why = Rerun, why
			added = true
		}
		p[i].forced = true
	}
	return added
}

// forceFollowers makes all steps run that follow a running one with then = "all", or with a source: they may unpack or
// install its files, which leaves no trace.
func (p Plan) forceFollowers(steps []Step, node string) {
	for i, s := range steps {
		switch {
		case !p[i].Runs():
		case s.Then == ThenAll:
			p.force(steps, i+1, len(steps)-1, node, "step "+s.Name+" runs, and has then = all")
			return
		case s.File != nil && s.uploads():
			p.force(steps, i+1, len(steps)-1, node, "step "+s.Name+" uploads files that it may use")
			return
		}
	}
}

// forceSpans makes each span run whole if a part of it runs. It reports whether that adds a step.
func (p Plan) forceSpans(steps []Step, f Facts) (added bool) {
	for first, s := range steps {
		if f.Expired[s.Name] && slices.ContainsFunc(p[first+1:], Decision.Runs) {
			added = p.force(steps, first, first, f.Node, "a later step runs, and may need its temporary files") || added
		}
		until := f.UsedUntil[s.Name]
		if until == "" || !s.appliesTo(f.Node) {
			continue
		}
		last := slices.IndexFunc(steps, func(other Step) bool { return other.Name == until })
		if last < first { // it was renamed, removed or moved, so any later step may do its work now
			last = len(steps) - 1
		}
		if i := slices.IndexFunc(p[first:last+1], Decision.Runs); i >= 0 {
			why := fmt.Sprintf("step %s runs, and step %s has moved or changed the files of step %s", steps[first+i].Name, until, s.Name)
			added = p.force(steps, first, last, f.Node, why) || added
		}
	}
	return added
}

func decide(s *Step, entry Entry, recorded bool, f Facts) Decision {
	attrs := s.attributes(f.Key, entry.Attributes)
	d := Decision{Step: s.Name, hash: hash(attrs), attrs: attrs}
	if !recorded {
		d.Action, d.Why = Run, "it has never run here"
		return d
	}
	switch same := entry.Hash == d.hash; {
	case !same && entry.State == Finished:
		d.Action, d.Why, d.Changes = Change, "it has changed since it last ran", differences(entry.Attributes, attrs)
		if len(d.Changes) == 0 {
			d.Action, d.Why = Rerun, "its hash was computed by another version"
		}
		return d
	case entry.State == Started:
		d.Action, d.Why = Rerun, "it was interrupted: started at "+stamp(entry)+", and no completion is recorded"
	case entry.State == Failed:
		d.Action, d.Why, d.failed = Rerun, "it failed at "+stamp(entry), same
	case entry.State == Due:
		d.Action, d.Why = Rerun, "it had to run with another step, and has not run since"
	default:
		d.Action, d.Why = Skip, "completed at "+stamp(entry)
	}
	d.Changes = differences(entry.Attributes, attrs)
	if drift := f.Drift[s.Name]; d.Action == Skip && drift != "" {
		d.Action, d.Why = Rerun, "its file was changed on disk: "+drift
	}
	return d
}

const stampLayout = "2006-01-02 15:04:05Z"

func stamp(e Entry) string { return e.At.UTC().Format(stampLayout) }

func differences(from, to map[string]string) []Difference {
	all := map[string]bool{}
	for _, m := range []map[string]string{from, to} {
		for name := range m {
			all[name] = true
		}
	}
	var changes []Difference
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if from[name] != to[name] {
			changes = append(changes, Difference{name, short(from[name]), short(to[name])})
		}
	}
	return changes
}

// short abbreviates an attribute for a plan. Digests are truncated and secrets are hidden.
func short(value string) string {
	const digits = 12
	if strings.HasPrefix(value, hmacPrefix) {
		return hidden
	}
	if sum, ok := strings.CutPrefix(value, "sha256:"); ok && len(sum) > digits {
		return "sha256:" + sum[:digits] + "…"
	}
	return value
}

// drift describes how a file differs from what was written, or returns "" if it is unchanged. is is nil for a missing file.
func drift(was, is *Disk) string {
	switch {
	case is == nil:
		return "it is missing"
	case is.Sum == "":
		return "it is not a regular file, or is larger than a step can write"
	}
	var parts []string
	if is.Sum != was.Sum {
		parts = append(parts, "content")
	}
	if is.Mode != was.Mode {
		parts = append(parts, fmt.Sprintf("mode %04o instead of %04o", is.Mode, was.Mode))
	}
	if is.UID != was.UID || is.GID != was.GID {
		parts = append(parts, fmt.Sprintf("owner %d:%d instead of %d:%d", is.UID, is.GID, was.UID, was.GID))
	}
	return strings.Join(parts, ", ")
}
