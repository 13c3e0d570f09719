// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"context"
	"slices"
	"sync"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// maxKeyBytes limits the memory of all topics of keys, including the values that they share with the state machine.
	maxKeyBytes = 256 << 20
	// largeTopicBytes is the memory above which a topic makes way for smaller ones.
	largeTopicBytes = 64 << 10
	// A refusal for lack of room is remembered for at most refusalTime, and for maxRefusals scopes.
	refusalTime = 5 * time.Second
	maxRefusals = 256
	// keyBatchTime is the least time between two searches for changes, so that a stream of writes causes few wake-ups.
	keyBatchTime = 2 * time.Millisecond
)

// A keyRouter keeps all topics of keys at one position of the state. It looks up the topics of each changed key, so the
// other topics cost nothing.
type keyRouter struct {
	replica Replica
	ledger  *budget.Ledger // may be nil
	rounds  *keyRounds
	// added tells follow that there is a topic. Depth 1; never closed.
	added chan struct{}
	// loading makes new topics take turns, so that a fleet that subscribes to a prefix loads it once. It precedes mu.
	loading struct {
		sync.Mutex
		// tooLarge has the room in which a scope did not fit, so that a fleet's retries do not measure it each time.
		tooLarge map[keyScope]int
		since    time.Time // when tooLarge was last emptied
	}

	mu struct {
		sync.Mutex
		topics   *iradix.Tree[[]*keyTopic] // by name. Invariant: each has a feed and content.
		position uint64                    // the index of the last change of any key
		bytes    int
		large    map[*keyTopic]struct{} // those above largeTopicBytes, which are few enough to be searched
	}
}

func newKeyRouter(replica Replica, ledger *budget.Ledger) *keyRouter {
	r := &keyRouter{replica: replica, ledger: ledger, rounds: newKeyRounds(replica), added: make(chan struct{}, 1)}
	r.mu.topics = iradix.New[[]*keyTopic]()
	r.mu.large = map[*keyTopic]struct{}{}
	return r
}

// limit returns the memory that all topics may use. Clients share them, so the ledger has no account to charge, and only sets
// the scale.
func (r *keyRouter) limit() int {
	if forClients := r.ledger.Usage(0).Limit.Bytes; forClients > 0 {
		return int(min(forClients/2, maxKeyBytes))
	}
	return maxKeyBytes
}

// follow applies changes until ctx is canceled. Without topics, writes do not wake it.
func (r *keyRouter) follow(ctx context.Context) {
	defer signal(r.added) // it may have taken the signal from its successor
	for ctx.Err() == nil {
		r.mu.Lock()
		r.advanceLocked()
		position := r.mu.position
		idle := r.mu.topics.Len() == 0
		r.mu.Unlock()
		if idle {
			select {
			case <-r.added:
			case <-ctx.Done():
			}
			continue
		}
		retry.Sleep(ctx, keyBatchTime)
		_, _ = r.replica.State().Wait(ctx, kv.Query{Kind: kv.QueryList}, position) // it fails only if ctx is done
	}
}

// advanceLocked brings the topics to the current state, and returns that.
func (r *keyRouter) advanceLocked() kv.Keyspace {
	keys := r.replica.State().Keyspace()
	since := r.mu.position
	r.mu.position = keys.Index("")
	if r.mu.position == since || r.mu.topics.Len() == 0 {
		return keys
	}
	var changed []*session
	for t := range r.touchedLocked(keys, since) {
		if r.updateLocked(t, keys, since) {
			changed = t.markLocked(changed)
		}
	}
	r.rounds.add(changed...)
	return keys
}

// markLocked marks the topic's feeds, and appends their sessions.
func (t *keyTopic) markLocked(sessions []*session) []*session {
	for f := range t.feeds {
		f.markLocked()
		sessions = append(sessions, f.session)
	}
	return sessions
}

// touchedLocked returns the topics whose keys or index may have changed since a position.
func (r *keyRouter) touchedLocked(keys kv.Keyspace, since uint64) map[*keyTopic]struct{} {
	touched := map[*keyTopic]struct{}{}
	root := r.mu.topics.Root()
	all := func(_ []byte, topics []*keyTopic) (stop bool) {
		for _, t := range topics {
			touched[t] = struct{}{}
		}
		return false
	}
	lists := func(_ []byte, topics []*keyTopic) (stop bool) {
		for _, t := range topics {
			if t.scope.Kind != viewproto.Key {
				touched[t] = struct{}{}
			}
		}
		return false
	}
	if !keys.HasChangesSince(since) {
		root.Walk(all)
		return touched
	}
	if keys.PermissionsIndex() > since {
		root.Walk(lists)
	}
	for c := range keys.Changes("", since) {
		key := []byte(c.Key)
		root.WalkPath(key, lists)
		if c.Kind == kv.Written {
			exact, _ := root.Get(key)
			all(key, exact)
		} else { // the tombstone of a single key also counts for the index of longer names
			root.WalkPrefix(key, all)
		}
	}
	return touched
}

// updateLocked replaces the version of a topic, and reports whether it differs. It drops a topic that exceeds a limit.
func (r *keyRouter) updateLocked(t *keyTopic, keys kv.Keyspace, since uint64) bool {
	old := t.version
	if old.content == nil { // it has just made way for another
		return false
	}
	var next keyVersion
	if r.loadable(t.scope) {
		next = t.next(keys, since)
	}
	if next.content == nil {
		r.dropLocked(t)
		return true
	}
	r.setVersionLocked(t, next)
	if next.memory() > old.memory() {
		r.makeRoomLocked(t)
	}
	return next != old
}

// makeRoomLocked drops the largest topics until one that has grown fits the limit, or is dropped itself.
func (r *keyRouter) makeRoomLocked(grown *keyTopic) {
	for limit := r.limit(); r.mu.bytes > limit && grown.version.content != nil; {
		largest := grown
		for t := range r.mu.large {
			if t.version.memory() > largest.version.memory() {
				largest = t
			}
		}
		r.dropLocked(largest)
		r.rounds.add(largest.markLocked(nil)...)
	}
}

// loadable reports whether a prefix is small enough for its keys to be visited.
func (r *keyRouter) loadable(scope keyScope) bool {
	return scope.Kind == viewproto.Key || r.replica.State().PrefixBytes(scope.Name) <= viewproto.MaxKeyListBytes
}

func (r *keyRouter) setVersionLocked(t *keyTopic, v keyVersion) {
	r.mu.bytes += v.memory() - t.version.memory()
	t.version = v
	if v.memory() > largeTopicBytes {
		r.mu.large[t] = struct{}{}
	} else {
		delete(r.mu.large, t)
	}
}

func (r *keyRouter) dropLocked(t *keyTopic) {
	r.setVersionLocked(t, keyVersion{})
	name := []byte(t.scope.Name)
	topics, _ := r.mu.topics.Get(name)
	topics = slices.DeleteFunc(topics, func(other *keyTopic) bool { return other == t })
	if len(topics) == 0 {
		r.mu.topics, _, _ = r.mu.topics.Delete(name)
	} else {
		r.mu.topics, _, _ = r.mu.topics.Insert(name, topics)
	}
}

// attach sets the topic of a new feed, and returns its current version. If that has no content, the feed was refused. room
// is the memory that the feed's connection has left.
func (r *keyRouter) attach(f *keyFeed, scope keyScope, who *acl.Identity, room int) keyVersion {
	version, _ := r.join(f, scope)
	if version.content != nil {
		return version
	}
	r.loading.Lock()
	defer r.loading.Unlock()
	version, free := r.join(f, scope)
	state := r.replica.State()
	if version.content != nil || !r.loadable(scope) {
		return version
	}
	t := newKeyTopic(scope, who)
	loaded := state.Keyspace()
	if !r.fits(t, loaded, min(room, free)) {
		return keyVersion{}
	}
	t.version = t.next(loaded, 0) // without the lock, so that a large prefix delays no change of another
	if t.version.content == nil {
		return keyVersion{}
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	keys := r.advanceLocked()
	topics, _ := r.mu.topics.Get([]byte(scope.Name))
	r.mu.topics, _, _ = r.mu.topics.Insert([]byte(scope.Name), append(topics, t))
	r.mu.bytes += t.version.memory()
	r.updateLocked(t, keys, loaded.Index(""))
	r.makeRoomLocked(t)
	f.topic = t
	t.feeds[f] = struct{}{}
	signal(r.added)
	return t.version
}

// fits reports whether a new topic needs at most room. The caller holds r.loading.
func (r *keyRouter) fits(t *keyTopic, keys kv.Keyspace, room int) bool {
	if time.Since(r.loading.since) >= refusalTime || len(r.loading.tooLarge) >= maxRefusals {
		r.loading.tooLarge = map[keyScope]int{}
		r.loading.since = time.Now()
	}
	tried, refused := r.loading.tooLarge[t.scope]
	if refused && room <= tried {
		return false
	}
	if t.fitsIn(keys, room) {
		return true
	}
	r.loading.tooLarge[t.scope] = room
	return false
}

// join is like attach, but creates no topic. free is the memory that a new one may use.
func (r *keyRouter) join(f *keyFeed, scope keyScope) (_ keyVersion, free int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys := r.advanceLocked()
	free = r.limit() - r.mu.bytes
	if len(r.mu.large) > 0 {
		free = max(free, largeTopicBytes)
	}
	topics, _ := r.mu.topics.Get([]byte(scope.Name))
	at := slices.IndexFunc(topics, func(t *keyTopic) bool { return t.scope == scope })
	if at < 0 {
		return keyVersion{}, free
	}
	f.topic = topics[at]
	f.topic.feeds[f] = struct{}{}
	f.topic.version.index = f.topic.index(keys)
	return f.topic.version, free
}

// detach reverses attach.
func (r *keyRouter) detach(f *keyFeed) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(f.topic.feeds, f)
	delete(f.session.keys.marked, f)
	if len(f.topic.feeds) == 0 && f.topic.version.content != nil {
		r.dropLocked(f.topic)
	}
}

// refresh implements viewproto.Refresh.
func (r *keyRouter) refresh(f *keyFeed) {
	r.mu.Lock()
	defer r.mu.Unlock()
	keys := r.advanceLocked()
	if f.topic.version.content != nil {
		f.topic.version.index = f.topic.index(keys)
		f.markLocked()
	}
}

// collect brings the feeds of a connection to the current state. Only its writer may call it.
func (r *keyRouter) collect(k *keyFeeds) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advanceLocked()
	for f := range k.marked {
		k.setVersion(f, f.topic.version)
	}
	k.marked = nil
}

// markLocked makes the next call of collect update the feed.
func (f *keyFeed) markLocked() {
	k := &f.session.keys
	if k.marked == nil {
		k.marked = map[*keyFeed]struct{}{}
	}
	k.marked[f] = struct{}{}
}
