// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"slices"
	"strings"
)

// A Founder is the self-description of a server that is waiting to bootstrap a cluster.
type Founder struct {
	Name, Address string
	// Word is a nonce that changes each time the server starts.
	Word   string
	Expect int // the number of servers that bootstrap the cluster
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
func Gather(self Founder, others []Founder) (set []string, step Step, why string) {
	all := append(slices.Clone(others), self)
	slices.SortFunc(all, func(a, b Founder) int { return strings.Compare(a.Name, b.Name) })
	for i := range all {
		switch f := &all[i]; {
		case f.Expect != self.Expect:
			return self.Set, Wait, fmt.Sprintf("%s at %s expects %d servers, but this one expects %d: set the same bootstrap_expect on all servers", f.Name, f.Address, f.Expect, self.Expect)
		case i > 0 && f.Name == all[i-1].Name:
			return self.Set, Wait, fmt.Sprintf("two servers are named %s, at %s and %s: give each a unique name", f.Name, all[i-1].Address, f.Address)
		}
	}
	if !self.Promised {
		if len(all) < self.Expect {
			return nil, Wait, fmt.Sprintf("%d of %d servers discovered: %s", len(all), self.Expect, names(all))
		}
		set = nil
		for i := range all[:self.Expect] {
			set = append(set, all[i].key())
		}
		if !slices.Contains(set, self.key()) {
			return nil, Wait, "this server joins after others have bootstrapped the cluster: " + names(all[:self.Expect])
		}
		if !agree(set, all, self, func(f *Founder) bool { return true }) {
			return set, Wait, "the servers are discovering each other"
		}
		return set, Promise, ""
	}
	if !agree(self.Set, all, self, func(f *Founder) bool { return f.Promised }) {
		return self.Set, Wait, "the servers are about to bootstrap the cluster: " + strings.Join(self.Set, ", ")
	}
	return self.Set, Bootstrap, ""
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
