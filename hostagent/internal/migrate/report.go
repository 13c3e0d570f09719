// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/migration"
)

// Report is the result of a migration or of a dry run.
type Report struct {
	Source string `json:"source"`
	Target string `json:"target"`
	DryRun bool   `json:"dry_run"`
	// Complete means that the final comparison found no difference, and that the target accepts clients.
	Complete bool    `json:"complete"`
	Counts   []Count `json:"counts"`
	// Unsupported cannot be copied. Conflicts would overwrite data of the target.
	Unsupported []Item `json:"unsupported"`
	Conflicts   []Item `json:"conflicts"`
	// NotCopied describes what a migration never copies.
	NotCopied []string `json:"not_copied"`
	Locks     []Lock   `json:"locks"`
	Warnings  []string `json:"warnings"`
	// SourceIndex is the highest index of the source. Those of a Holdfast target continue above it.
	SourceIndex uint64 `json:"source_index"`
	// CutoverSeconds is the time from the request for the cutover until the migration was complete.
	CutoverSeconds float64 `json:"cutover_seconds,omitempty"`
}

// Count is about one kind of data. Create, Update and Delete are what a dry run would write, or all writes of a migration.
type Count struct {
	Kind migration.Kind `json:"kind"`
	// Total is how many the source has that can be copied.
	Total  int `json:"total"`
	Create int `json:"create"`
	Update int `json:"update"`
	Delete int `json:"delete"`
	// Keep is how many only the target has, and keeps.
	Keep int `json:"keep"`
}

// Item is a key or object that is not copied.
type Item struct {
	Kind   migration.Kind `json:"kind"`
	Name   string         `json:"name"`
	Reason string         `json:"reason"`
}

// Lock is a key that a session of the source holds.
type Lock struct {
	Key         string `json:"key"`
	Session     string `json:"session"`
	SessionName string `json:"session_name"`
	Node        string `json:"node"`
	// Copied is false if the key is deleted with its session. Otherwise it is copied without the lock.
	Copied bool `json:"copied"`
}

// findings are the result of comparing some kinds of data.
type findings struct {
	counts                 map[migration.Kind]*Count
	unsupported, conflicts []Item
	// growth is approximately how many bytes the writes add to the target. Deletions are not subtracted, because they may come last.
	growth int64
}

func (f *findings) count(kind migration.Kind) *Count {
	if f.counts == nil {
		f.counts = map[migration.Kind]*Count{}
	}
	if f.counts[kind] == nil {
		f.counts[kind] = &Count{Kind: kind}
	}
	return f.counts[kind]
}

// addWrites adds the writes of a pass.
func (f *findings) addWrites(pass *findings) {
	for kind, c := range pass.counts {
		sum := f.count(kind)
		sum.Create, sum.Update, sum.Delete = sum.Create+c.Create, sum.Update+c.Update, sum.Delete+c.Delete
	}
}

// fill sets the counts and items of a report from the latest comparisons, and the writes from those given.
func (r *Report) fill(writes *findings, latest ...*findings) {
	r.Counts, r.Unsupported, r.Conflicts = []Count{}, []Item{}, []Item{}
	for _, f := range latest {
		r.Unsupported, r.Conflicts = append(r.Unsupported, f.unsupported...), append(r.Conflicts, f.conflicts...)
	}
	for _, kind := range migration.Kinds() {
		c := *writes.count(kind)
		for _, f := range latest {
			c.Total, c.Keep = c.Total+f.count(kind).Total, c.Keep+f.count(kind).Keep
		}
		if c != (Count{Kind: kind}) {
			r.Counts = append(r.Counts, c)
		}
	}
}

// NotCopied describes what stays behind of a source's tables.
func NotCopied(t *migration.Tables) (notes []string) {
	if n := len(t.Sessions); n > 0 {
		notes = append(notes, fmt.Sprintf("Sessions (%d): their clients must create new ones", n))
	}
	bound := 0
	for i := range t.Objects {
		if q := t.Objects[i].Query; q != nil && q.Session != "" {
			bound++
		}
	}
	if bound > 0 {
		notes = append(notes, fmt.Sprintf("Prepared queries that are bound to a session (%d)", bound))
	}
	services := map[string]bool{}
	for _, a := range t.Agents {
		for _, name := range a.Services {
			services[name] = true
		}
	}
	if delete(services, "consul"); len(services) > 0 {
		notes = append(notes, "Services of agents, which must be registered with the new ones: "+strings.Join(slices.Sorted(maps.Keys(services)), ", "))
	}
	return notes
}
