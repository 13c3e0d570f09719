// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"context"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// keyRoom returns the memory that a connection has left for topics of keys, which may be negative. Its share also limits an
// update, and the outdated versions that a slow client node retains.
func (s *session) keyRoom() int { return s.publisher.keys.limit()/4 - s.keys.bytes }

// keyFeeds holds a connection's subscriptions to keys. It belongs to the session's writer.
type keyFeeds struct {
	subscriptions map[uint64]*keySubscription
	feeds         map[keyScope]*keyFeed
	bytes         int // of their versions

	added   []*keySubscription // since the last update
	dirty   []*keyFeed         // likewise
	sending []*keyDelta        // those of the update that is being written, which stay shared meanwhile

	marked map[*keyFeed]struct{} // feeds whose topic has a newer version; guarded by keyRouter.mu
}

// A keyFeed is the state of one keyTopic on one connection. It has one stream.
type keyFeed struct {
	session       *session
	topic         *keyTopic
	version       keyVersion
	subscriptions []*keySubscription
	dirty         bool

	// These are as the client node knows them. stream is 0 until the first update.
	stream, index uint64
	list          *viewproto.KeyList
}

type keySubscription struct {
	subscriber

	id       uint64
	name     viewproto.Topic
	feed     *keyFeed // nil until it is authorized
	endWatch func()
}

func (k *keyFeeds) setVersion(f *keyFeed, v keyVersion) {
	k.bytes += v.memory() - f.version.memory()
	f.version = v
	k.touch(f)
}

func (k *keyFeeds) touch(f *keyFeed) {
	if !f.dirty {
		f.dirty = true
		k.dirty = append(k.dirty, f)
	}
}

// subscribeKeys adds a subscription for which the session has reserved room.
func (s *session) subscribeKeys(id uint64, name viewproto.Topic, by subscriber) {
	sub := &keySubscription{subscriber: by, id: id, name: name, endWatch: s.publisher.cfg.CountWatch(name.Name)}
	s.keys.subscriptions[id] = sub
	s.keys.added = append(s.keys.added, sub)
}

func (s *session) unsubscribeKeys(sub *keySubscription) {
	s.leaveFeed(sub)
	delete(s.keys.subscriptions, sub.id)
	sub.endWatch()
	s.release(sub.name, 1)
}

// leaveFeed takes a subscription from its feed, if it has one. The last one releases the topic.
func (s *session) leaveFeed(sub *keySubscription) {
	f := sub.feed
	if f == nil {
		return
	}
	sub.feed = nil
	f.subscriptions = slices.DeleteFunc(f.subscriptions, func(other *keySubscription) bool { return other == sub })
	if len(f.subscriptions) == 0 {
		s.publisher.keys.detach(f)
		delete(s.keys.feeds, f.topic.scope)
		s.keys.setVersion(f, keyVersion{})
	}
}

// joinFeed adds a subscription to the feed of a scope, and reports whether that is within the limits.
func (s *session) joinFeed(sub *keySubscription, scope keyScope) bool {
	k := &s.keys
	f := k.feeds[scope]
	isNew := f == nil
	if isNew {
		f = &keyFeed{session: s, list: viewproto.NoKeys}
		version := s.publisher.keys.attach(f, scope, sub.who, s.keyRoom())
		if version.content == nil {
			return false
		}
		k.feeds[scope] = f
		k.setVersion(f, version)
	}
	sub.feed = f
	f.subscriptions = append(f.subscriptions, sub)
	return !isNew || s.keyRoom() >= 0
}

// authorizeKeys gives a subscription the feed that its token may read, and reports whether there is one. The token is checked
// after the feed's version was read, so joining a feed takes a second pass.
func (s *session) authorizeKeys(ctx context.Context, sub *keySubscription) bool {
	for {
		on, _ := s.publisher.cfg.Access.On()
		if on != s.rules.on || !s.resolve(ctx, &sub.subscriber) {
			return false
		}
		scope, allowed := scopeFor(sub.name, sub.who)
		if !allowed {
			return false
		}
		if sub.feed != nil && sub.feed.topic.scope == scope {
			s.keys.touch(sub.feed) // the grant may differ
			return true
		}
		s.leaveFeed(sub)
		if !s.joinFeed(sub, scope) {
			return false
		}
	}
}

// publishKeys checks the new subscriptions, or all, and adds to an update what brings the client node to the feeds' versions.
func (s *session) publishKeys(ctx context.Context, all bool, u *viewproto.Update) {
	k := &s.keys
	end := func(sub *keySubscription) {
		s.unsubscribeKeys(sub)
		u.Ended = append(u.Ended, sub.id)
	}
	if all {
		k.added = slices.Collect(maps.Values(k.subscriptions))
	}
	for _, sub := range k.added {
		if k.subscriptions[sub.id] == sub && !s.authorizeKeys(ctx, sub) {
			end(sub)
		}
	}
	for _, f := range k.dirty {
		outgrown := f.version.memory() > f.list.Memory() && s.keyRoom() < 0
		if f.version.content == nil || outgrown {
			for _, sub := range slices.Clone(f.subscriptions) {
				end(sub)
			}
		}
		if len(f.subscriptions) > 0 {
			f.publish(u)
		} else if f.stream != 0 {
			u.Closed = append(u.Closed, f.stream)
		}
		f.dirty = false
	}
	k.added = nil
	k.dirty = nil
}

// publish adds the feed's change and grants to an update. Its subscriptions must be authorized.
func (f *keyFeed) publish(u *viewproto.Update) {
	s := f.session
	list := f.version.content.list
	known := f.list.Digest == list.Digest
	if f.stream == 0 {
		s.lastStream++
		f.stream = s.lastStream
		known = slices.ContainsFunc(f.subscriptions, func(sub *keySubscription) bool { return sub.have == list.Digest })
	}
	change := viewproto.Change{Stream: f.stream, Index: f.version.index, Digest: list.Digest}
	if !known {
		delta := f.version.content.deltaFrom(f.list)
		s.keys.sending = append(s.keys.sending, delta)
		change.Delta = delta.encoded
	}
	if !known || f.index != change.Index {
		u.Keys.Changes = append(u.Keys.Changes, change)
	}
	f.index = change.Index
	f.list = list
	for _, sub := range f.subscriptions {
		sub.assign(u, viewproto.Grant{Subscription: sub.id, Stream: f.stream, Hidden: f.version.hidden})
	}
}
