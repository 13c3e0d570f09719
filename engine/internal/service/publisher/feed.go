// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// A feed is the state of one topic on one connection.
type feed struct {
	topic         *topic
	version       *version
	subscriptions map[uint64]*subscription
	streams       map[*stream]struct{}
	dirty         bool // it is in session.dirty
}

type subscription struct {
	subscriber

	// sight is that of who, and viewpoint what it sees of members. members is nil if both must be evaluated again.
	members   *members
	sight     lists.Sight
	viewpoint viewpoint

	stream *stream // as the client node knows it; nil until the first grant
}

// A stream records what the client node holds for it.
type stream struct {
	id, index uint64
	*selection
}

// publish adds to an update what brings the feed's subscriptions to its version. They must be authorized. Afterwards there is
// one stream for each mask.
func (f *feed) publish(u *viewproto.Update, lastStream *uint64) {
	byMask, used := map[string]*stream{}, map[*stream]struct{}{}
	for _, sub := range f.subscriptions { // streams continue if possible, because a new one starts with all instances
		if sub.members != f.version.members {
			if sub.members == nil {
				sub.sight = lists.SightOf(sub.who)
			}
			sub.members = f.version.members
			sub.viewpoint = sub.members.viewpoint(sub.members.Narrow(sub.sight), sub.viewpoint)
		}
		mask := sub.viewpoint.mask.Digest
		if _, taken := used[sub.stream]; sub.stream != nil && !taken && byMask[mask] == nil {
			byMask[mask], used[sub.stream] = sub.stream, struct{}{}
			f.advance(u, sub.stream, sub.viewpoint, sub.stream.list.Digest)
		}
	}
	for id, sub := range f.subscriptions {
		mask := sub.viewpoint.mask.Digest
		s := byMask[mask]
		if s == nil {
			*lastStream++
			s = &stream{id: *lastStream, selection: &selection{list: viewproto.Empty}}
			byMask[mask], used[s] = s, struct{}{}
			f.advance(u, s, sub.viewpoint, sub.have)
		}
		sub.stream = s
		sub.assign(u, viewproto.Grant{Subscription: id, Stream: s.id, Hidden: mask != ""})
	}
	for s := range f.streams {
		if _, ok := used[s]; !ok {
			u.Closed = append(u.Closed, s.id)
		}
	}
	f.streams, f.dirty = used, false
}

// advance brings a stream to the feed's version. have identifies a list that need not be sent.
func (f *feed) advance(u *viewproto.Update, s *stream, from viewpoint, have viewproto.Digest) {
	selected := f.version.selection(from, s.selection)
	change := viewproto.Change{Stream: s.id, Index: f.version.index, Digest: selected.list.Digest}
	if have != change.Digest {
		change.Delta = selected.deltaFrom(s.list)
	}
	if change.Delta != nil || s.index != change.Index {
		u.Changes = append(u.Changes, change)
	}
	s.index = change.Index
	s.selection = selected
}
