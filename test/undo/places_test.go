// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A place is a command with which an operator looks for a mistake.
type place struct {
	search string
	// optional means that it lists only some kinds of mistake.
	optional bool
}

func (r *round) history(arguments string) string {
	return "holdfast kv history -partition " + r.write.Partition + " " + arguments
}

// placeCount is also how often a full sweep makes each mistake. Each repetition runs the undo of the next place that prints one.
const placeCount = 5

// places returns all that print an undo. The first one has an undo for a mistake of several runs.
func (r *round) places() [placeCount]place {
	return [...]place{
		{search: r.history("-runs -recurse -accessor-id " + r.culprit + " " + r.prefix)},
		{search: r.history(r.lastKey())},
		{search: r.history("-recurse -limit 3 " + r.prefix)},
		{search: r.history("-recurse -limit 3 -deletions " + r.prefix), optional: true},
		{search: "holdfast events -limit 5 -accessor-id " + r.culprit, optional: len(r.keys) == fewKeys},
	}
}

// printedUndos returns the commands that a search prints below the lines that name the culprit.
func (r *round) printedUndos(search string) (undos []string) {
	listed := false
	for line := range strings.Lines(r.eventually(search)) {
		match := undoHint.FindStringSubmatch(line)
		switch {
		case match != nil && listed:
			undos = append(undos, match[1])
		case !strings.HasPrefix(line, " "):
			listed = strings.Contains(line, "(token "+r.culprit) || strings.Contains(line, "by token "+r.culprit)
		}
	}
	return undos
}

var partHint = regexp.MustCompile(`only a part of a run .* use (holdfast .*)`)

// wholeUndos tries every undo that any place prints. Each must cover the whole mistake, or say that it does not and name one that
// does. The result has such a command from each place.
func (r *round) wholeUndos() (whole []string) {
	places, damaged := r.places(), r.damagedKeys()
	if r.wasInterrupted() {
		r.t.Log("the mistake has several runs")
		undos := r.printedUndos(places[0].search)
		return undos[len(undos)-1:]
	}
	tried := map[string]string{}
	for _, p := range places {
		undos := r.printedUndos(p.search)
		if len(undos) == 0 && !p.optional {
			r.t.Fatalf("%s prints no undo:\n%s", p.search, r.eventually(p.search))
		}
		for _, undo := range undos {
			if tried[undo] == "" {
				tried[undo] = r.completed(undo, damaged)
			}
		}
		if len(undos) > 0 {
			whole = append(whole, tried[undos[len(undos)-1]])
		}
	}
	return whole
}

// completed returns an undo, or the one to which it refers. That must restore all the keys.
func (r *round) completed(undo string, damaged map[string]bool) string {
	if match := partHint.FindStringSubmatch(r.eventually(undo + " -dry-run")); match != nil {
		undo = match[1]
	}
	var diff api.KVDiff
	r.must(json.Unmarshal([]byte(r.eventually(undo+" -dry-run -json")), &diff))
	left := maps.Clone(damaged)
	for _, d := range diff.Differences {
		delete(left, d.Key)
	}
	if len(left) > 0 {
		r.t.Errorf("%s silently leaves %d of %d keys", undo, len(left), len(damaged))
	}
	return undo
}

// damagedKeys returns the keys that differ from what is wanted, apart from those of the other writers.
func (r *round) damagedKeys() map[string]bool {
	got, damaged := r.currentKeys(), map[string]bool{}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(r.want))) {
		value, exists := got[key]
		wanted, belongs := r.want[key]
		if !r.isHot(key) && (value != wanted || exists != belongs) {
			damaged[key] = true
		}
	}
	return damaged
}

func (r *round) isHot(key string) bool {
	parent, _, _ := strings.Cut(key, "/new")
	return slices.Contains(r.keys[:hotKeys], parent)
}

// wasInterrupted reports whether a busy machine has made the culprit pause, or take many minutes.
func (r *round) wasInterrupted() bool {
	const slow = 50 * kv.RunPause
	all := r.revisions("-accessor-id " + r.culprit)
	for i := 1; i < len(all); i++ {
		if all[i-1].Time.Sub(all[i].Time) > kv.RunPause*9/10 || all[0].Time.Sub(all[i].Time) > slow {
			return true
		}
	}
	return false
}

func (r *round) revisions(selection string) []api.KVRevision {
	var history api.KVHistory
	r.must(json.Unmarshal([]byte(r.eventually(r.history(selection+" -json -limit 0 -recurse "+r.prefix))), &history))
	return history.Revisions
}
