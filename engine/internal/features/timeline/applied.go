// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// maxAuthors is how many authors wait for their events, of sessions and of all other requests each.
	maxAuthors = 4096
	// authorTime is how long an author waits for this server to apply its write.
	authorTime = 10 * time.Minute
	// quietTime separates a single deletion, which is logged and saved at once, from a series, which waits for the next Observe.
	quietTime = time.Second
)

// The inbox takes what the path of writes produces, without decoding or formatting it. Timeline.drain does that later.
type inbox struct {
	draining sync.Mutex // held during drain, so that a reader sees what was applied before it came

	mu struct {
		sync.Mutex
		queues map[api.TimelineKind]*queue
		// Most sessions end without a lock, so their authors must not displace that of a deletion.
		sessions, others []authorship
		changed          bool
		runs             runs
	}
}

// A queue has at most as many notices as the set would keep.
type queue struct {
	notices  []entryNotice // the oldest first
	overflow uint64
	latest   time.Time // of the overflow
}

// An entryNotice is a notice with its place in the log.
type entryNotice struct {
	kv.Notice
	partition string
	entry     feature.Entry
	position  int
}

// A write identifies a command by the index of its partition.
type write struct {
	partition string
	index     uint64
}

type authorship struct {
	write
	author api.TimelineAuthor
	at     time.Time
}

// Hooks returns the hooks to install in the replica of a partition.
func (t *Timeline) Hooks(partition string) feature.Hooks {
	return feature.Hooks{
		Changed: func(entry feature.Entry, commands []kv.Run) { t.inbox.addCommands(partition, entry, commands) },
		Noticed: func(entry feature.Entry, notices []kv.Notice) { t.inbox.add(partition, entry, notices) },
	}
}

func (in *inbox) addCommands(partition string, entry feature.Entry, commands []kv.Run) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for i := range commands {
		in.mu.runs.addCommand(partition, entry, commands[i])
	}
}

func (in *inbox) add(partition string, entry feature.Entry, notices []kv.Notice) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.queues == nil {
		in.mu.queues = map[api.TimelineKind]*queue{}
	}
	for i := range notices {
		n := entryNotice{notices[i], partition, entry, i}
		if completesRevival(&n.Notice) {
			continue
		}
		if n.ByKey {
			in.mu.runs.addDeletion(&n)
			if n.Count == 1 {
				continue
			}
		}
		in.mu.changed = true
		kind := n.Kind
		q := in.mu.queues[kind]
		if q == nil {
			q = new(queue)
			in.mu.queues[kind] = q
		}
		q.notices = append(q.notices, n)
		if oldest := &q.notices[0]; len(q.notices) > limitOf(kind).total {
			q.overflow += uint64(max(len(oldest.Keys), 1))
			q.latest = oldest.entry.At
			q.notices = q.notices[1:]
		}
	}
}

// Attribute names the author of the events that a command has caused. index is that of its result. This server may apply
// the command before or after the call. The log has the author too, unless it has neither a token nor an address.
func (t *Timeline) Attribute(partition string, op kv.Op, index uint64, author api.TimelineAuthor) {
	author.Description = t.cfg.HideSecrets(author.Description)
	in := &t.inbox
	in.mu.Lock()
	defer in.mu.Unlock()
	waiting := &in.mu.others
	if op == kv.OpEndSession {
		waiting = &in.mu.sessions
	}
	now := time.Now()
	if n := len(*waiting); op != kv.OpEndSession && (n == 0 || now.Sub((*waiting)[n-1].at) > quietTime) {
		signal(t.file.wake)
	}
	*waiting = append(*waiting, authorship{write{partition, index}, author, now})
	*waiting = (*waiting)[max(len(*waiting)-maxAuthors, 0):]
	in.mu.changed = true
}

// take empties the queues, and returns the authors that still wait. It returns nothing if neither has changed.
func (in *inbox) take(now time.Time) (queues map[api.TimelineKind]*queue, authors []authorship) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if !in.mu.changed {
		return nil, nil
	}
	expired := func(a authorship) bool { return now.Sub(a.at) > authorTime }
	in.mu.sessions = slices.DeleteFunc(in.mu.sessions, expired)
	in.mu.others = slices.DeleteFunc(in.mu.others, expired)
	queues = in.mu.queues
	in.mu.queues, in.mu.changed = nil, false
	return queues, slices.Concat(in.mu.sessions, in.mu.others)
}

// takeRuns is runs.take.
func (in *inbox) takeRuns(now time.Time, final, read bool) (grown, ended []record) {
	in.mu.Lock()
	defer in.mu.Unlock()
	return in.mu.runs.take(now, final, read)
}

// drain moves the inbox into the set and the audit log.
func (t *Timeline) drain() { t.drainFor(false) }

// drainFor is drain. For a reader, it also brings the events of ongoing runs up to date.
func (t *Timeline) drainFor(reader bool) {
	t.inbox.draining.Lock()
	defer t.inbox.draining.Unlock()
	now := time.Now()
	queues, authors := t.inbox.take(now)
	grown, records := t.inbox.takeRuns(now, t.hasExited(), reader)
	for kind, q := range queues {
		records = append(records, q.records(limitOf(kind).total)...)
	}
	t.hideSecrets(grown)
	t.hideSecrets(records)

	t.mu.Lock()
	for kind, q := range queues {
		t.mu.set.kinds[kind].countUnlessKnown(q.overflow, q.latest)
	}
	for _, r := range slices.Concat(grown, records) {
		t.mu.set.put(r)
	}
	attributed := t.attributeLocked(authors)
	t.mu.Unlock()

	replayed := func(r record) bool { return r.replayed }
	t.audit(append(slices.DeleteFunc(records, replayed), attributed...))
}

// records returns the newest events of the queue, at most limit, and adds the others to its overflow.
func (q *queue) records(limit int) (all []record) {
	for i := range slices.Backward(q.notices) {
		n := &q.notices[i]
		events := max(len(n.Keys), 1) // a session may have held any number of locks
		kept := min(events, limit-len(all))
		for key := range kept {
			all = append(all, record{TimelineEvent: n.event(key), replayed: n.entry.Replayed})
		}
		if kept < events {
			q.overflow += uint64(events - kept)
			q.latest = later(q.latest, n.entry.At)
		}
	}
	slices.Reverse(all)
	return all
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// attributeLocked adds the authors to their events, and returns those that had none.
func (t *Timeline) attributeLocked(authors []authorship) (attributed []record) {
	if len(authors) == 0 {
		return nil
	}
	byWrite := make(map[write]*authorship, len(authors))
	for i := range authors {
		byWrite[authors[i].write] = &authors[i]
	}
	for _, r := range t.mu.set.of(api.TimelineDeletion, api.TimelineLock, api.TimelineSettings) {
		a := byWrite[write{r.Partition, r.Index}]
		if a == nil || r.Author != nil || a.at.Sub(r.At) > authorTime { // a recovery can make an index occur again
			continue
		}
		next := *r
		next.Author = new(a.author)
		t.publishLocked(next)
		attributed = append(attributed, next)
	}
	return attributed
}
