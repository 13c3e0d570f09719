// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A limit is how many events of a kind are kept: in total, and about one topic. A flapping check thus displaces neither
// another check nor an election.
type limit struct{ total, perTopic int }

func limitOf(kind api.TimelineKind) limit {
	switch kind {
	case api.TimelineCheck, api.TimelineLock, api.TimelineWrite:
		return limit{1000, 10}
	case api.TimelineACL:
		return limit{1000, 100}
	case api.TimelineDeletion, api.TimelineService:
		return limit{1000, 20}
	case api.TimelineFinding, api.TimelineNode, api.TimelineRefusal:
		return limit{500, 20}
	}
	return limit{200, 100}
}

// A series has the records of one kind.
type series struct {
	records []*record // sorted byTime
	topics  map[topic]int
	dropped api.DroppedEvents
}

// A set has the newest records of each topic, and of those the newest of each kind. It is not safe for concurrent use.
type set struct {
	kinds map[api.TimelineKind]*series
	byID  map[string]*record
	// revision counts the changes.
	revision uint64
}

func newSet() *set {
	s := &set{kinds: map[api.TimelineKind]*series{}, byID: map[string]*record{}}
	for _, kind := range api.TimelineKinds() {
		s.kinds[kind] = &series{topics: map[topic]int{}, dropped: api.DroppedEvents{Kind: kind}}
	}
	return s
}

// put adds a record or merges it with another version, and reports whether the set has changed. It ignores the kinds of
// later releases, because it cannot know who may read them.
func (s *set) put(r record) bool {
	of := s.kinds[r.Kind]
	if of == nil {
		return false
	}
	r.bound()
	next := &r
	if have := s.byID[r.ID]; have != nil {
		next = merge(have, next)
		if next == nil || have.Kind != r.Kind {
			return false
		}
		s.remove(have)
	}
	at, _ := slices.BinarySearchFunc(of.records, next, byTime)
	of.records = slices.Insert(of.records, at, next)
	of.topics[next.topic()]++
	s.byID[next.ID] = next

	excess := of.excess(next.topic(), limitOf(r.Kind))
	if excess != nil {
		s.remove(excess)
	}
	if excess == next {
		of.countUnlessKnown(1, next.At)
		return false
	}
	if excess != nil {
		of.count(1, excess.At)
	}
	s.revision++
	next.revision = s.revision
	if next.Restore != "" {
		s.trimRestores(of)
	}
	return true
}

// excess returns the record to drop after one with the topic was added, or nil.
func (of *series) excess(added topic, l limit) *record {
	switch {
	case of.topics[added] > l.perTopic:
		return of.records[slices.IndexFunc(of.records, func(r *record) bool { return r.topic() == added })]
	case len(of.records) > l.total:
		return of.records[0]
	}
	return nil
}

func (s *set) remove(r *record) {
	of := s.kinds[r.Kind]
	at, _ := slices.BinarySearchFunc(of.records, r, byTime)
	of.records = slices.Delete(of.records, at, at+1)
	of.topics[r.topic()]--
	if of.topics[r.topic()] == 0 {
		delete(of.topics, r.topic())
	}
	delete(s.byID, r.ID)
}

func (of *series) count(n uint64, latest time.Time) {
	of.dropped.Count += n
	if latest.After(of.dropped.Latest) {
		of.dropped.Latest = latest.UTC()
	}
}

// countUnlessKnown counts events that never entered the set. Old ones come from a replay or from another server, and have
// been counted before.
func (of *series) countUnlessKnown(n uint64, latest time.Time) {
	if latest.After(of.dropped.Latest) {
		of.count(n, latest)
	}
}

// since returns the records that have changed after a revision.
func (s *set) since(revision uint64) (changed []*record) {
	if revision >= s.revision {
		return nil
	}
	for _, kind := range api.TimelineKinds() {
		for _, r := range s.kinds[kind].records {
			if r.revision > revision {
				changed = append(changed, r)
			}
		}
	}
	return changed
}

// of returns the records of some kinds, in a new slice that is not sorted.
func (s *set) of(kinds ...api.TimelineKind) (all []*record) {
	for kind, of := range s.kinds {
		if slices.Contains(kinds, kind) {
			all = append(all, of.records...)
		}
	}
	return all
}

// dropped returns the counts that are not zero.
func (s *set) dropped() (all []api.DroppedEvents) {
	for _, kind := range api.TimelineKinds() {
		if d := s.kinds[kind].dropped; d.Count > 0 {
			all = append(all, d)
		}
	}
	return all
}

// restore adds the lines of a file. Its counts already include the records that do not fit.
func (s *set) restore(lines []line) {
	before := s.dropped()
	counts := map[api.TimelineKind]api.DroppedEvents{}
	for _, l := range append(lines, line{Dropped: before}) {
		if l.Event != nil {
			s.put(*l.Event)
		}
		for _, d := range l.Dropped {
			if d.Count > counts[d.Kind].Count {
				counts[d.Kind] = d
			}
		}
	}
	for kind, of := range s.kinds {
		of.dropped = counts[kind]
		of.dropped.Kind = kind
	}
}

// touch counts those of the records as changed that are still in the set.
func (s *set) touch(records []*record) {
	for _, r := range records {
		if have := s.byID[r.ID]; have != nil {
			s.remove(have)
			s.put(*have)
		}
	}
}
