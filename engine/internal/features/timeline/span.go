// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// An ordinary election, restart or start of a cluster causes findings too.
const (
	// settleTime is how long a finding must last.
	settleTime = 3 * time.Second
	// startTime is how long after its own start a server allows for the others to start and connect.
	startTime = 10 * time.Second
)

// A condition is something that holds at one moment. It becomes a span of the timeline.
type condition struct {
	// key identifies it from one moment to the next.
	key string
	// event describes it. At is when it began, or zero if that is unknown.
	event api.TimelineEvent
	// settles means that it is recorded only if it lasts for settleTime, and beyond startTime.
	settles bool
	// critical means that it is a critical finding.
	critical bool
}

// A span is a present condition.
type span struct {
	record  record // without an ID until the condition has settled
	seen    time.Time
	updated time.Time
}

// A situation is what a server observes at one moment.
type situation struct {
	present []condition
	peers   []Peer
	// deposed means that the server has just lost a leadership, and with it the findings that only a leader has.
	deposed bool
	// begins means that a finding has just begun. It may have taken the place of one that has ended.
	begins bool
}

// outcome says what has happened to a condition that the server self has stopped observing. It is empty unless that is a
// resolved finding: one also disappears when it is reworded, when another one hides it, or when its node is removed.
func (s situation) outcome(self string, e *api.TimelineEvent) string {
	succeeds := func(c condition) bool { return c.event.Node == e.Node && (c.critical || c.event.Subject == e.Subject) }
	responds := func(p Peer) bool { return p.Name == e.Node && p.Reachable }
	kind := health.Kind(e.Subject)
	needsPeers := kind == health.LinkFailed || kind == health.PartialPartition || kind == health.ClockSkew
	switch {
	case e.Kind != api.TimelineFinding && e.Kind != api.TimelineQuorum, s.deposed, slices.ContainsFunc(s.present, succeeds):
		return ""
	case s.begins && e.Node == self:
		return ""
	case needsPeers && slices.ContainsFunc(s.peers, func(p Peer) bool { return !p.Reachable }):
		return ""
	case e.Node == "":
		return "the cluster " + kind.Outcome()
	case e.Node == self:
		return "node " + e.Node + " " + kind.Outcome()
	case slices.ContainsFunc(s.peers, responds): // from now on, it reports its own findings
		return "node " + e.Node + " " + health.Unreachable.Outcome()
	}
	return ""
}

// trackLocked begins, updates and ends spans, so that they are the present conditions.
func (t *Timeline) trackLocked(now time.Time, seen situation) {
	seen.begins = slices.ContainsFunc(seen.present, func(c condition) bool {
		return c.event.Kind == api.TimelineFinding && t.mu.spans[c.key] == nil
	})
	for key, s := range t.mu.spans {
		if !slices.ContainsFunc(seen.present, func(c condition) bool { return c.key == key }) {
			t.endSpanLocked(key, api.TimelineSpan{Until: now, Outcome: seen.outcome(t.cfg.Node, &s.record.TimelineEvent)})
		}
	}
	for _, c := range seen.present {
		s := t.mu.spans[c.key]
		if s == nil {
			s = &span{record: record{TimelineEvent: c.event, Run: t.run}, seen: now}
			s.record.Span = &api.TimelineSpan{Observer: t.cfg.Node, Ongoing: true}
			if s.record.At.IsZero() {
				s.record.At = now
			}
			t.mu.spans[c.key] = s
		}
		if !s.due(now, t.mu.started, &c) {
			continue
		}
		if s.record.ID == "" {
			s.record.ID = t.nextIDLocked()
		}
		s.record.Detail, s.record.Remedy, s.updated = c.event.Detail, c.event.Remedy, now
		s.record.Version++
		t.publishLocked(s.record)
	}
}

// due reports whether a new version is to be recorded. A detail may change every second, so it is updated only whenever the
// age of the span has doubled.
func (s *span) due(now, started time.Time, c *condition) bool {
	age := now.Sub(s.seen)
	if s.record.ID == "" {
		return !c.settles || age >= settleTime && now.Sub(started) >= startTime
	}
	return c.event.Detail != s.record.Detail && age >= 2*s.updated.Sub(s.seen)
}

func (t *Timeline) endSpanLocked(key string, end api.TimelineSpan) {
	r := t.mu.spans[key].record
	delete(t.mu.spans, key)
	if r.ID == "" {
		return
	}
	end.Observer, end.Until = t.cfg.Node, end.Until.UTC()
	r.Span = &end
	r.Version++
	t.publishLocked(r)
}
