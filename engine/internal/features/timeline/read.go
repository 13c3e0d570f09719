// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// sameCondition is the time within which two servers notice the same condition.
const sameCondition = 10 * time.Second

// Read returns the events that match a query and that visible accepts, after it has exchanged changes with the other servers.
// visible may remove the author and the detail from its argument. Read needs neither a leader nor a disk.
func (t *Timeline) Read(ctx context.Context, q api.TimelineQuery, visible func(*api.TimelineEvent) bool) api.Timeline {
	t.drainFor(true)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.cfg.ReadTimeout) // a client that leaves must not make servers look missing
	defer cancel()
	out := api.Timeline{Missing: t.exchangeAll(ctx, t.cfg.Peers(), reuse)}
	kinds := q.Kinds
	if len(kinds) == 0 {
		kinds = api.TimelineKinds()
	}

	t.mu.Lock()
	records, running := t.mu.set.of(kinds...), t.runningLocked()
	wholes := t.mu.set.of(api.TimelineWrite, api.TimelineDeletion)
	out.Dropped = slices.DeleteFunc(t.mu.set.dropped(), func(d api.DroppedEvents) bool {
		return !slices.Contains(kinds, d.Kind) || d.Latest.Before(q.Since)
	})
	t.mu.Unlock()

	out.Events = []api.TimelineEvent{}
	for _, e := range eventsOf(records, running) {
		if e.Kind == api.TimelineSettings { // earlier releases have recorded secrets
			e.Subject, e.Summary = t.cfg.HideSecrets(e.Subject), t.cfg.HideSecrets(e.Summary)
		}
		hideInitialHash(&e)                                              // 0.5.0 has recorded it
		if matches(&q, &e) && visible(&e) && q.SelectsAuthor(e.Author) { // visible may remove the author
			out.Events = append(out.Events, e)
		}
	}
	if excess := len(out.Events) - cmp.Or(q.Limit, api.DefaultTimelineLimit); excess > 0 {
		out.Events, out.More = out.Events[excess:], true
	}
	markParts(out.Events, wholes, visible)
	return out
}

// runningLocked returns the processes that are known to run.
func (t *Timeline) runningLocked() []uint64 {
	runs := []uint64{t.run}
	for _, l := range t.mu.links {
		if l.err == nil {
			runs = append(runs, l.received.Run)
		}
	}
	return runs
}

// eventsOf sorts records, and returns their events. A condition that several servers have observed appears once. A span is
// ongoing only if its observer is running.
func eventsOf(records []*record, running []uint64) []api.TimelineEvent {
	type identity struct{ node, partition, subject, summary string }
	slices.SortFunc(records, byTime)
	records = withoutPartialRuns(records)
	events := make([]api.TimelineEvent, 0, len(records))
	latest := map[identity]int{} // the position of the last span
	for _, r := range records {
		e := r.TimelineEvent
		if e.Span == nil {
			events = append(events, e)
			continue
		}
		if e.Span.Ongoing && !slices.Contains(running, r.Run) {
			e.Span = &api.TimelineSpan{Observer: e.Span.Observer}
		}
		id := identity{e.Node, e.Partition, e.Subject, e.Summary}
		if i, ok := latest[id]; ok && repeats(&events[i], &e) {
			if e.Span.Ongoing || !events[i].Span.Ongoing && e.Span.Until.After(events[i].Span.Until) {
				events[i].Span = e.Span
			}
			continue
		}
		latest[id] = len(events)
		events = append(events, e)
	}
	return events
}

// repeats reports whether next is another server's observation of the same condition as first.
func repeats(first, next *api.TimelineEvent) bool {
	if first.Span.Ongoing || next.At.Before(first.Span.Until) {
		return true
	}
	return first.Span.Until.IsZero() && first.Span.Observer != next.Span.Observer && next.At.Sub(first.At) < sameCondition
}

func matches(q *api.TimelineQuery, e *api.TimelineEvent) bool {
	end := e.At
	if e.Span != nil {
		end = later(end, e.Span.Until)
	}
	ongoing := e.Span != nil && e.Span.Ongoing
	switch {
	case end.Before(q.Since) && !ongoing, !q.Until.IsZero() && e.At.After(q.Until):
		return false
	case q.Node != "" && !strings.EqualFold(q.Node, e.Node):
		return false
	case q.Exact:
		return e.Subject == q.Subject
	}
	ofPrefix := e.Kind == api.TimelineDeletion || e.Kind == api.TimelineWrite || e.Kind == api.TimelineRestore
	return strings.HasPrefix(e.Subject, q.Subject) || ofPrefix && strings.HasPrefix(q.Subject, e.Subject)
}
