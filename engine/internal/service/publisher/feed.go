// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/lists"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// A feed is the state of one topic on one connection.
type feed struct {
	topic         *topic
	version       *version
	subscriptions map[uint64]*subscription
	streams       map[*stream]struct{}
	dirty         bool // the version or the subscriptions have changed since publish
}

type subscription struct {
	alias  string // of its token
	have   viewproto.Digest
	who    *acl.Identity
	policy viewproto.Policy

	// sight is that of who, and viewpoint what it sees of members. members is nil if both must be evaluated again.
	members   *members
	sight     lists.Sight
	viewpoint viewpoint

	// These are as the client node knows them. stream is nil until the first grant.
	stream *stream
	grant  viewproto.Grant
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
		grant := viewproto.Grant{Subscription: id, Stream: s.id, Policy: sub.policy, Hidden: mask != ""}
		if sub.who != nil && !sub.who.Expires.IsZero() {
			grant.Expires = uint64(sub.who.Expires.UnixMilli()) //nolint:gosec // it has not passed
		}
		if grant != sub.grant {
			u.Grants = append(u.Grants, grant)
		}
		sub.stream, sub.grant, sub.have = s, grant, viewproto.Digest{}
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
