// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package timeline

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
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

// A deleter is a token or, without ACLs, an address.
type deleter struct {
	partition, accessor string
	address             netip.Addr
}

func deleterOf(n *entryNotice) deleter {
	switch {
	case n.Author == nil:
		return deleter{partition: n.partition}
	case n.Author.Accessor == "":
		return deleter{partition: n.partition, address: n.Author.Address}
	}
	return deleter{partition: n.partition, accessor: n.Author.Accessor}
}

type burst struct {
	first    entryNotice
	last     uint64    // the index of the latest request
	lastAt   time.Time // its time in the log
	folder   string
	keys     int64
	requests int
	undoable uint64 // the index of the first request that the history has, or 0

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
	if b.undoable > 0 {
		e.Change = api.ChangeID{First: b.undoable, Last: b.last}
	}
	return record{TimelineEvent: e, Version: b.last}
}

// bursts follows the deletions of each deleter. The zero value is ready for use.
type bursts struct {
	open     map[deleter]*burst
	replaced []*burst // by the next one of their deleter, before take saw their end
}

// add counts a deletion, and reports whether the event of a burst covers it.
func (all *bursts) add(n *entryNotice) bool {
	who := deleterOf(n)
	b := all.open[who]
	if b == nil && len(all.open) >= maxBursts {
		return false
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
	return b.requests >= minBurst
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
