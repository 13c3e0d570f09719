// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// A burst is a series of requests with which one token deletes keys, as a loop in a script does. Only the times of the log
// decide where it starts and ends, so all servers derive the same.
const (
	// minBurst is the number of requests from which a burst is an event, and burstGap the pause that ends it.
	minBurst = 5
	burstGap = 5 * time.Second
	// A client may never pause. A burst that has lasted for longBurst therefore ends at the next multiple of burstPeriod, on
	// which a server agrees even if it has missed the start.
	longBurst   = time.Minute
	burstPeriod = 10 * time.Minute
	// maxBursts is how many bursts are followed concurrently.
	maxBursts = 4096
)

// A deleter is a kv.Author.Writer in one partition.
type deleter struct {
	partition string
	writer    kv.Author
}

func deleterOf(n *entryNotice) deleter {
	if n.Author == nil {
		return deleter{partition: n.partition}
	}
	return deleter{n.partition, n.Author.Writer()}
}

type burst struct {
	first    entryNotice
	last     uint64    // the index of the latest request
	lastAt   time.Time // its time in the log
	folder   string
	keys     int64
	requests int
	undoable uint64 // the index of the first request that the history has, or 0
	spread   bool   // its token was used from several addresses, or through several nodes
	replayed bool   // its latest request was

	taken   int       // requests at the last take
	takenAt time.Time // when take last saw it grow
	ended   bool      // take has returned it as ended, and it has not grown since
}

func (b *burst) continuesAt(at time.Time) bool {
	cut := at.Sub(b.first.entry.At) >= longBurst && !at.Truncate(burstPeriod).Equal(b.lastAt.Truncate(burstPeriod))
	return at.Sub(b.lastAt).Abs() <= burstGap && !cut
}

func (b *burst) record() record {
	e := b.first.event(0)
	e.ID += "-burst"
	e.Action, e.Subject, e.Keys = actionBurst, b.folder, b.keys
	e.Summary = fmt.Sprintf("a burst of %d requests deleted %s%s", b.requests, plural.Count(int(b.keys), "key"), under(b.folder))
	if b.spread {
		e.Detail = "the requests had several addresses or nodes, and the author has those of the first"
	}
	if b.undoable > 0 {
		e.Change = api.ChangeID{First: b.undoable, Last: b.last, Deletions: true}
	}
	return record{TimelineEvent: e, Version: b.last, replayed: b.replayed}
}

// bursts follows the deletions of each deleter. The zero value is ready for use.
type bursts struct {
	open     map[deleter]*burst
	replaced []*burst // by the next one of their deleter, before take saw their end
}

// add counts a deletion.
func (all *bursts) add(n *entryNotice) {
	who := deleterOf(n)
	b := all.open[who]
	if b == nil && len(all.open) >= maxBursts {
		return
	}
	if b == nil || !b.continuesAt(n.entry.At) {
		b = &burst{first: *n, folder: n.Name}
		all.replace(who, b)
	}
	for !strings.HasPrefix(n.Name, b.folder) {
		b.folder = b.folder[:strings.LastIndexByte(b.folder[:len(b.folder)-1], '/')+1]
	}
	if b.undoable == 0 && n.Undoable {
		b.undoable = n.Index
	}
	b.last, b.lastAt, b.ended = n.Index, n.entry.At, false
	b.keys += n.Count
	b.requests++
	b.replayed = n.entry.Replayed
	if first := b.first.Author; first != nil && n.Author != nil {
		b.spread = b.spread || first.Address != n.Author.Address || first.Node != n.Author.Node
	}
}

func (all *bursts) replace(who deleter, next *burst) {
	if all.open == nil {
		all.open = map[deleter]*burst{}
	}
	if b := all.open[who]; b != nil && b.requests >= minBurst && !b.ended {
		all.replaced = append(all.replaced, b)
		all.replaced = all.replaced[max(len(all.replaced)-maxBursts, 0):]
	}
	all.open[who] = next
}

// take returns the events that have grown since the last call, and those that have ended. final ends all. An ended burst is
// remembered for a while, because this server may only be lagging.
func (all *bursts) take(now time.Time, final bool) (grown, ended []record) {
	for _, b := range all.replaced {
		ended = append(ended, b.record())
	}
	all.replaced = nil
	for who, b := range all.open {
		grew := b.requests > b.taken
		if grew {
			b.taken, b.takenAt = b.requests, now
		}
		idle := now.Sub(b.takenAt)
		switch {
		case b.requests < minBurst || b.ended:
		case final || idle > burstGap:
			b.ended = true
			ended = append(ended, b.record())
		case grew:
			grown = append(grown, b.record())
		}
		if idle > longBurst {
			delete(all.open, who)
		}
	}
	return grown, ended
}

// withoutPartialBursts removes the bursts that are the tail of another. A server derives one if it starts from a snapshot that
// was taken during the burst. The records are sorted.
func withoutPartialBursts(records []*record) []*record {
	latest := map[topic]*record{}
	return slices.DeleteFunc(records, func(r *record) bool {
		if r.Action != actionBurst {
			return false
		}
		whole := latest[r.topic()]
		if whole != nil && whole.Index < r.Index && r.Version <= whole.Version && r.At.Sub(whole.At) <= burstPeriod+longBurst {
			return true
		}
		latest[r.topic()] = r
		return false
	})
}
