// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package ownership

import (
	"fmt"
	"slices"
	"strings"
	"sync"
)

// Object identifies a key, an ACL object or a pool. Only keys have a partition.
type Object struct{ ClusterID, Kind, Partition, Name string }

func (o Object) String() string { return fmt.Sprintf("the %s %q", o.Kind, o.Name) }

// Scope is one object, or all objects whose names start with its name.
type Scope struct {
	Object
	Prefix bool
}

func (s Scope) covers(o Object) bool {
	if s.Prefix && strings.HasPrefix(o.Name, s.Name) {
		o.Name = s.Name
	}
	return o == s.Object
}

// Intent is what the plan of one resource means for the objects of clusters.
type Intent struct {
	// Owns is what no other resource may manage after the apply.
	Owns []Scope
	// Keeps are the owned objects that the resource has already, and will therefore not create.
	Keeps map[Object]bool
	// Drops are the objects that the apply deletes or renames.
	Drops []Object
	// Obstacle is why the resource cannot take over what it owns from another one in the same apply, or empty.
	Obstacle string
	// Changes is false if the apply does nothing for the resource.
	Changes bool
}

// Reason is the kind of a conflict.
type Reason int

// The reasons, from the mildest to the most basic one.
const (
	None       Reason = iota
	SharedIdle        // two resources own the object, and neither changes
	Obstructed        // one drops it, and the other cannot take it over
	Kept              // one drops it, and the other relies on its existence
	Shared            // two resources own the object
)

// Conflict is a disagreement between two resources. It does not depend on which of them was planned first.
type Conflict struct {
	Reason Reason
	Object Object
	// Within is the prefix of the other owner if the object is shared, and lies below one.
	Within string
	// Obstacle is that of the Intent if the reason is Obstructed.
	Obstacle string
}

// Ledger holds the intents of one plan. The zero value is empty. It is safe for concurrent use.
type Ledger struct {
	mu struct {
		sync.Mutex
		owners         map[string]bool
		owned, dropped index
	}
}

// Knows reports whether an owner has entered an intent.
func (l *Ledger) Knows(owner string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.owners[owner]
}

// Enter records an intent, and returns its most basic conflict with the earlier ones. Intents of the same owner never conflict:
// Terraform plans a replacement twice, and orders its two steps.
func (l *Ledger) Enter(owner string, in Intent) (worst Conflict) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.owners == nil {
		l.mu.owners = map[string]bool{}
	}
	l.mu.owners[owner] = true
	note := func(other entry, c Conflict) {
		if other.owner != owner && c.Reason > worst.Reason {
			worst = c
		}
	}
	for _, scope := range in.Owns {
		own := entry{scope, owner, &in}
		for _, other := range l.mu.owned.overlapping(scope) {
			note(other, sharing(own, other))
		}
		for _, other := range l.mu.dropped.overlapping(scope) {
			note(other, in.losing(other.Object))
		}
		l.mu.owned.add(own)
	}
	for _, o := range in.Drops {
		scope := Scope{Object: o}
		for _, other := range l.mu.owned.overlapping(scope) {
			note(other, other.intent.losing(o))
		}
		l.mu.dropped.add(entry{scope, owner, &in})
	}
	return worst
}

// sharing returns the conflict between two owners whose scopes overlap.
func sharing(inner, outer entry) Conflict {
	if !outer.Prefix || !outer.covers(inner.Object) {
		inner, outer = outer, inner
	}
	c := Conflict{Reason: SharedIdle, Object: inner.Object}
	if outer.Prefix {
		c.Within = outer.Name
	}
	if inner.intent.Changes || outer.intent.Changes {
		c.Reason = Shared
	}
	return c
}

// losing returns the conflict, if any, with another resource that drops one of the owned objects.
func (in *Intent) losing(o Object) Conflict {
	switch {
	case in.Keeps[o]:
		return Conflict{Reason: Kept, Object: o}
	case in.Obstacle != "":
		return Conflict{Reason: Obstructed, Object: o, Obstacle: in.Obstacle}
	}
	return Conflict{}
}

type entry struct {
	Scope
	owner  string
	intent *Intent
}

// index finds entries by their scopes. A plan may have thousands of keys, but has few prefixes.
type index struct {
	single   map[Object][]entry
	prefixes []entry
}

func (x *index) add(e entry) {
	if e.Prefix {
		x.prefixes = append(x.prefixes, e)
		return
	}
	if x.single == nil {
		x.single = map[Object][]entry{}
	}
	x.single[e.Object] = append(x.single[e.Object], e)
}

func (x *index) overlapping(s Scope) (found []entry) {
	for _, e := range x.prefixes {
		if e.covers(s.Object) || s.covers(e.Object) {
			found = append(found, e)
		}
	}
	if !s.Prefix {
		return slices.Concat(found, x.single[s.Object])
	}
	for o, entries := range x.single {
		if s.covers(o) {
			found = append(found, entries...)
		}
	}
	return found
}
