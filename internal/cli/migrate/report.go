// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Report is the result of a migration or of a dry run.
type Report struct {
	Source string `json:"source"`
	Target string `json:"target"`
	DryRun bool   `json:"dry_run"`
	// Complete means that the final comparison found nothing left to copy, and that the target accepts clients.
	Complete bool `json:"complete"`
	// Equal means that it is complete, that nothing was left behind, and that the target has nothing else. It does not cover NotCopied.
	Equal  bool    `json:"equal"`
	Counts []Count `json:"counts"`
	// Unsupported lists what cannot be copied, and Conflicts lists what would overwrite data of the target.
	Unsupported []Item `json:"unsupported"`
	Conflicts   []Item `json:"conflicts"`
	// Deleted is what a dry run would delete from the target, or what a migration has deleted.
	Deleted []Item `json:"deleted"`
	// Started means that the migration passed its initial checks and began to write. If it is not complete, some of the
	// items in Deleted may already be gone.
	Started bool `json:"started"`
	// Kept is what the source lacks and the target keeps, although the options permit deletions. On the way back of a move, it also
	// has what clients have changed in Consul after the switch.
	Kept []Item `json:"kept"`
	// WiderAccess lists how the target grants more than the source.
	WiderAccess []Widening `json:"wider_access"`
	// Moved describes what a move takes to Holdfast besides the data in Counts.
	Moved []string `json:"moved,omitempty"`
	// NotCopied describes what a migration never copies.
	NotCopied []string `json:"not_copied"`
	Locks     []Lock   `json:"locks"`
	Warnings  []string `json:"warnings"`
	// Secrets is how a Holdfast target stores the secrets of tokens: "hashed" or "readable".
	Secrets string `json:"secrets,omitempty"`
	// SourceIndex is the highest index of the source. The indexes of a Holdfast target continue above it.
	SourceIndex uint64 `json:"source_index"`
	// CutoverSeconds is the time from the request for the cutover until the migration was complete.
	CutoverSeconds float64 `json:"cutover_seconds,omitempty"`
}

// Count holds the totals for one kind of data. Create, Update and Delete count the writes that a dry run would make, or
// all writes of a migration.
type Count struct {
	Kind migrateproto.Kind `json:"kind"`
	// Total is the number of items in the source that can be copied.
	Total  int `json:"total"`
	Create int `json:"create"`
	Update int `json:"update"`
	Delete int `json:"delete"`
	// Keep is the number of items that only the target has, and that it keeps.
	Keep int `json:"keep"`
}

// Item is a key or object in one of a report's lists, with the reason why it is listed.
type Item struct {
	Kind   migrateproto.Kind `json:"kind"`
	Name   string            `json:"name"`
	Reason string            `json:"reason"`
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
	counts                 map[migrateproto.Kind]*Count
	unsupported, conflicts []Item
	deleted, kept          []Item
	wider                  []Widening
	// skipped lists what was not copied. It is recorded in the migration's receipt.
	skipped []migrateproto.Ref
	// growth is approximately how many bytes the writes add to the target. Deletions are not subtracted, because they may come last.
	growth int64
}

func (f *findings) count(kind migrateproto.Kind) *Count {
	if f.counts == nil {
		f.counts = map[migrateproto.Kind]*Count{}
	}
	if f.counts[kind] == nil {
		f.counts[kind] = &Count{Kind: kind}
	}
	return f.counts[kind]
}

// remove records a deletion.
func (f *findings) remove(i Item) {
	f.count(i.Kind).Delete++
	f.deleted = append(f.deleted, i)
}

// keep records that a deletion is withheld.
func (f *findings) keep(i Item) {
	f.count(i.Kind).Keep++
	f.kept = append(f.kept, i)
}

// addWrites adds the writes of a pass.
func (f *findings) addWrites(pass *findings) {
	f.deleted = append(f.deleted, pass.deleted...)
	for kind, c := range pass.counts {
		sum := f.count(kind)
		sum.Create, sum.Update, sum.Delete = sum.Create+c.Create, sum.Update+c.Update, sum.Delete+c.Delete
	}
}

// fill sets the counts and items of a report. Writes and deletions come from writes, and everything else from the
// comparisons in latest.
func (r *Report) fill(writes *findings, latest ...*findings) {
	r.Counts, r.Unsupported, r.Conflicts = []Count{}, []Item{}, []Item{}
	r.Deleted, r.Kept, r.WiderAccess = append([]Item{}, writes.deleted...), []Item{}, []Widening{}
	for _, f := range latest {
		r.Unsupported, r.Conflicts = append(r.Unsupported, f.unsupported...), append(r.Conflicts, f.conflicts...)
		r.Kept, r.WiderAccess = append(r.Kept, f.kept...), append(r.WiderAccess, f.wider...)
	}
	for _, kind := range migrateproto.Kinds() {
		c := *writes.count(kind)
		for _, f := range latest {
			c.Total, c.Keep = c.Total+f.count(kind).Total, c.Keep+f.count(kind).Keep
		}
		if c != (Count{Kind: kind}) {
			r.Counts = append(r.Counts, c)
		}
	}
}

// Differences returns how many keys and objects of the source were not copied, and how many only the target has.
func (r *Report) Differences() (notCopied, onlyInTarget int) {
	notCopied = len(r.Unsupported)
	for _, l := range r.Locks {
		if !l.Copied {
			notCopied++
		}
	}
	for _, c := range r.Counts {
		onlyInTarget += c.Keep
	}
	return notCopied, onlyInTarget
}

// NotCopied describes the data in a source's tables that a migration does not copy.
func NotCopied(t *migrateproto.Tables) (notes []string) {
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
	if services := agentServices(t); services != "" {
		notes = append(notes, "Services of agents, which must be registered with the new ones: "+services)
	}
	return notes
}

// moved describes the data in a source's tables that only a move copies. locks counts its locked keys.
func moved(t *migrateproto.Tables, locks int) (notes []string) {
	if n := len(t.Sessions); n > 0 {
		notes = append(notes, fmt.Sprintf("Sessions (%d) and their locks (%d), which the switch copies with their IDs", n, locks))
	}
	if services := agentServices(t); services != "" {
		notes = append(notes, "Services of agents, which their client nodes adopt: "+services)
	}
	return notes
}

// agentServices lists the names of the services that agents have registered.
func agentServices(t *migrateproto.Tables) string {
	services := map[string]bool{}
	for _, a := range t.Agents {
		for _, name := range a.Services {
			services[name] = true
		}
	}
	delete(services, "consul")
	return strings.Join(slices.Sorted(maps.Keys(services)), ", ")
}
