// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"slices"
	"strings"
)

// A Founder is a server of a cluster that is not there yet, as it says of itself.
type Founder struct {
	Name, Address string
	// Word is of this start of the server. One that starts again has another.
	Word   string
	Expect int // how many servers are to begin the cluster
	// Set are the founders as it sees them, "name/word" by name; empty while there are too few.
	Set []string
	// Promised: it begins a cluster with these, and with no others.
	Promised bool
}

func (f *Founder) key() string { return f.Name + "/" + f.Word }

// Gather is the next step of a server that looks for others to begin a cluster with, among those that answer now. It returns the
// set that the server is to speak of from then on, and why it waits.
//
//	all that are there see the same set ──▶ each promises ──all have promised──▶ the cluster is theirs
//
// A server promises one set, so no two clusters have a founder in common. Where more servers come than are expected the first
// ones by name begin, and the others join.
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
	return self.Set, Found, ""
}

// agree tells whether all others of a set speak of it, and are as they are to be.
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
