// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package quorum decides how a cluster is bootstrapped and how its membership changes. Its functions are pure: they
// take what is known about the servers, and return at most one step or the reason to wait. The engine performs the step
// and calls again.
//
// Safety rests on two rules:
//
//  1. A server that lost its log has forgotten its votes and acknowledgements, so it must never count as the server
//     that it was. It joins under a new ID.
//  2. No log is bootstrapped until every server has durably promised to take part. A blank server that finds an
//     existing log therefore knows that it has lost its own, and does not bootstrap a second one.
package quorum

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// A State is the bootstrap state of a server's log. The values are part of the wire format.
type State string

// The states. Silent stands for a server that does not respond.
const (
	Silent       State = ""
	Blank        State = "blank"    // has no log and no record of one
	Promised     State = "promised" // has no log, and will bootstrap one when all servers have promised
	Lost         State = "lost"     // lost its log, or found an existing cluster; joins as a new server
	Bootstrapped State = "begun"    // has a log
)

// A Step is what a server without a log does next.
type Step int

// The steps.
const (
	Wait      Step = iota // wait for another server to progress or respond
	Promise               // durably record the promise to bootstrap with the others
	Bootstrap             // bootstrap the log
	Join                  // request to join under a new server ID
)

// NextBootstrapStep returns the next step for a server without a log, given its own state and those of the other configured
// servers.
//
//	blank ──all respond, none has a log──▶ promised ──all have promised──▶ begun
//	  └────────any server has or had a log────────▶ lost ──the leader admits it──▶ begun
//
// All servers bootstrap together, so an unresponsive one blocks the bootstrap: it may be the one that has the log. If
// isNew asserts that the cluster is new, a majority bootstraps without the unresponsive servers.
func NextBootstrapStep(self State, others []State, isNew bool) Step {
	count := map[State]int{}
	for _, s := range others {
		count[s]++
	}
	answered := len(others) - count[Silent]
	enough := count[Silent] == 0 || isNew && 2*(answered+1) > len(others)+1
	ran := count[Bootstrapped]+count[Lost] > 0
	switch {
	case self == Promised && (count[Blank] > 0 || !enough):
		return Wait
	case self == Promised:
		return Bootstrap
	case self == Lost && count[Bootstrapped] == 0:
		return Wait // for a server that has the log
	case self == Lost || ran:
		return Join
	case !enough:
		return Wait
	}
	return Promise
}

// A Founder is the self-description of a server that is waiting to bootstrap a cluster.
type Founder struct {
	Name, Address string
	// Word is a nonce that changes each time the server starts.
	Word   string
	Expect int // the number of servers that bootstrap the cluster, or 0 if it starts no bootstrap
	// Assists means that a server without Expect takes part in another's bootstrap.
	Assists bool
	// Set is the server's proposed set of founders, as "name/word" sorted by name. It is empty while too few are known.
	Set []string
	// Promised means that the server will bootstrap with Set and with no other set.
	Promised bool
}

func (f *Founder) key() string { return f.Name + "/" + f.Word }

// Gather returns the next step for a server that is discovering its fellow founders, given the servers that currently
// respond. It also returns the set that the server must announce from now on, and the reason for a Wait.
//
//	all announce the same set ──▶ each promises ──all have promised──▶ they bootstrap
//
// A server promises only one set, so no two clusters share a founder. If more servers appear than expected, the first
// ones by name bootstrap and the others join.
//
// Servers without Expect fill the places that the others leave. They never announce another's number as their own, so every
// set has a server that was configured to bootstrap.
func Gather(self Founder, others []Founder) (set []string, step Step, why string) {
	all := append(slices.Clone(others), self)
	slices.SortFunc(all, byName)
	founders, why := chooseFounders(self, all)
	if self.Promised {
		if !agree(self.Set, all, self, func(f *Founder) bool { return f.Promised }) {
			return self.Set, Wait, cmp.Or(why, "the servers are about to bootstrap the cluster: "+strings.Join(self.Set, ", "))
		}
		return self.Set, Bootstrap, ""
	}
	if why != "" {
		return nil, Wait, why
	}
	for i := range founders {
		set = append(set, founders[i].key())
	}
	if !slices.Contains(set, self.key()) {
		return nil, Wait, "this server joins after others have bootstrapped the cluster: " + names(founders)
	}
	if !agree(set, all, self, func(f *Founder) bool { return true }) {
		return set, Wait, "the servers are discovering each other"
	}
	return set, Promise, ""
}

func byName(a, b Founder) int { return strings.Compare(a.Name, b.Name) }

// chooseFounders returns the servers that should bootstrap, or the reason to wait. all and the result are sorted by name.
func chooseFounders(self Founder, all []Founder) (founders []Founder, why string) {
	founders = slices.DeleteFunc(slices.Clone(all), func(f Founder) bool { return f.Expect <= 0 })
	if len(founders) == 0 {
		return nil, "none of the contacted servers belongs to a cluster; set bootstrap_expect to bootstrap one"
	}
	first := founders[0]
	if self.Expect > 0 {
		first = self
	}
	for _, f := range founders {
		if f.Expect != first.Expect {
			return nil, fmt.Sprintf("%s at %s expects %s, but %s expects %d: set the same bootstrap_expect on all servers",
				f.Name, f.Address, plural.Count(f.Expect, "server"), first.Name, first.Expect)
		}
	}
	for _, f := range all {
		if f.Expect == 0 && f.Assists && len(founders) < first.Expect {
			founders = append(founders, f)
		}
	}
	slices.SortFunc(founders, byName)
	for i := 1; i < len(founders); i++ {
		if a, b := &founders[i-1], &founders[i]; a.Name == b.Name {
			return nil, fmt.Sprintf("two servers are named %s, at %s and %s: give each a unique name", a.Name, a.Address, b.Address)
		}
	}
	if len(founders) < first.Expect {
		return nil, fmt.Sprintf("%d of %d servers discovered: %s", len(founders), first.Expect, names(founders))
	}
	if promised := promisedFounders(all); promised != nil {
		return promised, ""
	}
	return founders[:first.Expect], ""
}

// promisedFounders returns a set that a server has promised, if all its members respond. That server cannot change its set,
// so one that is discovered later must not make the others choose another.
func promisedFounders(all []Founder) []Founder {
	for _, f := range all {
		if !f.Promised {
			continue
		}
		members := slices.DeleteFunc(slices.Clone(all), func(o Founder) bool { return !slices.Contains(f.Set, o.key()) })
		if len(members) == len(f.Set) {
			return members
		}
	}
	return nil
}

// agree reports whether every other member of set announces the same set and satisfies the predicate.
func agree(set []string, all []Founder, self Founder, is func(*Founder) bool) bool {
	for _, key := range set {
		i := slices.IndexFunc(all, func(f Founder) bool { return f.key() == key })
		if i < 0 || key != self.key() && (!slices.Equal(all[i].Set, set) || !is(&all[i])) {
			return false
		}
	}
	return true
}

func names(all []Founder) string {
	var list []string
	for i := range all {
		list = append(list, all[i].Name)
	}
	return strings.Join(list, ", ")
}
