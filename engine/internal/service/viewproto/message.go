// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"bufio"
	"errors"
	"fmt"
	"math"
	"time"
)

// Limits of the protocol.
const (
	// MaxSubscriptions limits the subscriptions of one connection.
	MaxSubscriptions = 1 << 14
	// MaxNameBytes limits the name of a topic, and a secret.
	MaxNameBytes = 1 << 10
	// MaxListBytes limits the encoded instances of a topic.
	MaxListBytes = 32 << 20

	maxUpdateBytes = 8 * MaxListBytes
)

// ErrMalformed means that a message or a delta violates the protocol. The connection must be closed.
var ErrMalformed = errors.New("malformed message of the protocol for views")

// Kind is the kind of a topic. The values are part of the wire format.
type Kind byte

// The kinds of topics.
const (
	// Service has the instances of a service, with their nodes and checks.
	Service Kind = 1
	// Node has one instance that consists of the node with a name or ID, or none.
	Node Kind = 2
	// Key has one key of the default partition, or none.
	Key Kind = 3
	// Prefix has the keys with a prefix.
	Prefix Kind = 4
	// Names is like Prefix, but its entries have only their names.
	Names Kind = 5
	// Queries has the definitions of all prepared queries that have an alias. The topic has no name. Servers of 0.6.0 refuse it.
	Queries Kind = 6
)

// HasKeys reports whether the streams of a kind carry a KeyList.
func (k Kind) HasKeys() bool { return k == Key || k == Prefix || k == Names }

// A Topic is a part of the catalog or of the keys.
type Topic struct {
	Kind Kind
	Name string
}

// NewTopic returns the same topic for every spelling of a name. Like the catalog, it folds only ASCII letters. Keys are
// case-sensitive.
func NewTopic(kind Kind, name string) Topic {
	if kind.HasKeys() {
		return Topic{kind, name}
	}
	if kind == Queries {
		return Topic{Kind: kind}
	}
	b := []byte(name)
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return Topic{kind, string(b)}
}

// Op is the operation of a request. The values are part of the wire format.
type Op byte

// The operations.
const (
	Subscribe Op = iota + 1
	Unsubscribe
	Ping
	Barrier
	// KeyBarrier is a barrier for keys, which KeyUpdate.Confirmed acknowledges.
	KeyBarrier
	// Refresh makes the next update carry the current index of a subscription to keys. The eviction of a tombstone can raise
	// that index without a change of the topic.
	Refresh
)

// A Request is a message of a client node.
//
//	1 op │ uvarint id, and for Subscribe: 1 kind │ str name │ str secret │ 16 digest
//
// str is a uvarint length and that many bytes.
type Request struct {
	Op Op
	// ID names a subscription, or is the number of a ping or barrier. These numbers increase, and are microseconds on the
	// client node's clock.
	ID    uint64
	Topic Topic
	// Secret is the token. A hash would not do, because backups contain the hashes.
	Secret string
	// Have identifies the list that the client node holds from an earlier connection, or is zero.
	Have Digest
}

// WriteRequest buffers a request. The next Flush reports errors.
func WriteRequest(w *bufio.Writer, r *Request) {
	e := encoder{w}
	e.byte(byte(r.Op))
	e.number(r.ID)
	if r.Op == Subscribe {
		e.byte(byte(r.Topic.Kind))
		e.bytes([]byte(r.Topic.Name))
		e.bytes([]byte(r.Secret))
		e.digest(r.Have)
	}
}

// ReadRequest reads one request.
func ReadRequest(from *bufio.Reader) (Request, error) {
	d := decoder{from: from, left: 3 * MaxNameBytes}
	r := Request{Op: Op(d.byte()), ID: d.number()}
	switch r.Op {
	case Subscribe:
		r.Topic = Topic{Kind(d.byte()), string(d.bytes(MaxNameBytes))}
		r.Secret, r.Have = string(d.bytes(MaxNameBytes)), d.digest()
	case Unsubscribe, Ping, Barrier, KeyBarrier, Refresh:
	default:
		d.fail(fmt.Errorf("%w: unknown operation %d", ErrMalformed, r.Op))
	}
	return r, d.err
}

// A Position identifies how much of the log a server has applied, as far as views depend on it. The catalog's index also
// covers tokens and policies.
type Position struct{ Catalog, Settings uint64 }

// Reached reports whether p includes everything that other does.
func (p Position) Reached(other Position) bool {
	return p.Catalog >= other.Catalog && p.Settings >= other.Settings
}

// A Change creates or updates a stream.
type Change struct {
	Stream uint64
	// Index is the X-Consul-Index of the topic.
	Index  uint64
	Digest Digest
	// Delta applies to the stream's last list, or to Empty for a new stream. If it has no bytes, the client node has the
	// list already: as the stream's last one, or as the Have of a subscription.
	Delta []byte
}

// Policy is the default policy under which a token was evaluated. The values are part of the wire format.
type Policy byte

// The policies.
const (
	PolicyOff Policy = iota // ACLs are disabled
	PolicyAllow
	PolicyDeny
)

// A Grant assigns a stream to a subscription, in place of any earlier one.
type Grant struct {
	Subscription, Stream uint64
	Policy               Policy
	// Hidden means that the token may not read all instances.
	Hidden bool
	// Expires is when the token expires, in Unix milliseconds, or 0.
	Expires uint64
}

// Expired reports whether the token has expired.
func (g Grant) Expired(now time.Time) bool {
	return g.Expires != 0 && uint64(now.UnixMilli()) >= g.Expires
}

// An Update is a message of a server. The first one is sent without a request. Numbers are uvarints, and each list starts
// with its length:
//
//	update  catalog │ settings │ pong │ confirmed │ 1 flags │ last contact in ms │ changes │ grants │ ended │ closed │ keys
//	keys    position │ confirmed │ applied │ changes
//	change  stream │ index │ 16 digest │ str delta
//	grant   subscription │ stream │ 1 policy │ 1 hidden │ expires
type Update struct {
	// Position includes everything that the update reflects.
	Position Position
	// Pong is the number of the last ping or barrier that was acknowledged, and Confirmed that of the last barrier that
	// succeeded.
	Pong, Confirmed uint64
	// KnownLeader and LastContact are as in the headers of a stale read.
	KnownLeader bool
	LastContact time.Duration

	Changes []Change
	Grants  []Grant
	// Ended are the subscriptions that the server refuses, and Closed the streams that no subscription has any more.
	Ended, Closed []uint64
	Keys          KeyUpdate
}

// A KeyUpdate is the part of an update that concerns keys, whose indexes are independent of the catalog's.
type KeyUpdate struct {
	// Position is the index of the last change of any key.
	Position uint64
	// Confirmed is a time on the client node's clock, like the number of a ping. The streams include every write that was
	// acknowledged before it.
	Confirmed uint64
	// Applied is an index that the leader is known to have applied. A follower can be ahead of it.
	Applied uint64
	// Changes are those of the streams of keys, which start with NoKeys.
	Changes []Change
}

// The flags of an update.
const (
	flagKnownLeader = 1 << iota
	flagKeys        // always set
)

// WriteUpdate buffers an update. The next Flush reports errors.
func WriteUpdate(w *bufio.Writer, u *Update) {
	e := encoder{w}
	e.number(u.Position.Catalog, u.Position.Settings, u.Pong, u.Confirmed)
	flags := byte(flagKeys)
	if u.KnownLeader {
		flags |= flagKnownLeader
	}
	e.byte(flags)
	e.number(uint64(max(u.LastContact.Milliseconds(), 0)))
	e.changes(u.Changes)
	e.number(uint64(len(u.Grants)))
	for _, g := range u.Grants {
		e.number(g.Subscription, g.Stream)
		e.byte(byte(g.Policy))
		e.bool(g.Hidden)
		e.number(g.Expires)
	}
	for _, ids := range [][]uint64{u.Ended, u.Closed} {
		e.number(uint64(len(ids)))
		e.number(ids...)
	}
	e.number(u.Keys.Position, u.Keys.Confirmed, u.Keys.Applied)
	e.changes(u.Keys.Changes)
}

func (e encoder) changes(all []Change) {
	e.number(uint64(len(all)))
	for i := range all {
		c := &all[i]
		e.number(c.Stream, c.Index)
		e.digest(c.Digest)
		e.bytes(c.Delta)
	}
}

func (d *decoder) change() Change {
	return Change{Stream: d.number(), Index: d.number(), Digest: d.digest(), Delta: d.bytes(maxDeltaBytes)}
}

// ReadUpdate reads one update.
func ReadUpdate(from *bufio.Reader) (*Update, error) {
	d := decoder{from: from, left: maxUpdateBytes}
	u := &Update{Position: Position{d.number(), d.number()}, Pong: d.number(), Confirmed: d.number()}
	flags := d.upTo(flagKnownLeader | flagKeys)
	u.KnownLeader = flags&flagKnownLeader != 0
	u.LastContact = time.Duration(min(d.number(), uint64(math.MaxInt64/time.Millisecond))) * time.Millisecond
	u.Changes = readList(&d, d.change)
	u.Grants = readList(&d, func() Grant {
		return Grant{Subscription: d.number(), Stream: d.number(), Policy: Policy(d.upTo(byte(PolicyDeny))), Hidden: d.upTo(1) == 1, Expires: d.number()}
	})
	u.Ended, u.Closed = readList(&d, d.number), readList(&d, d.number)
	u.Keys = KeyUpdate{Position: d.number(), Confirmed: d.number(), Applied: d.number(), Changes: readList(&d, d.change)}
	return u, d.err
}
