// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import "slices"

// A Voter is another voter, as the leader reaches it.
type Voter struct {
	ID string
	// Sends means that the leader's connections to it carry packets of any size, and LosesLarge that they carry only small ones.
	Sends, LosesLarge bool
	// Returns means that its own connections to the leader are not known to fail.
	Returns bool
	// Successor means that it responds, keeps up with the log, and reaches a majority itself.
	Successor bool
}

// Voters are all voters other than the leader.
type Voters []Voter

// majority reports whether the leader and the voters that meet a condition are a majority.
func (vs Voters) majority(meets func(Voter) bool) bool {
	n := 1
	for _, v := range vs {
		if meets(v) {
			n++
		}
	}
	return 2*n > len(vs)+1
}

// Blocking returns the voters whose links lose large packets, if a large entry cannot be committed because of them. Other
// faults need no such rule, because they stop heartbeats too.
func (vs Voters) Blocking() (ids []string) {
	if vs.majority(func(v Voter) bool { return v.Sends }) {
		return nil
	}
	for _, v := range vs {
		if v.LosesLarge {
			ids = append(ids, v.ID)
		}
	}
	return ids
}

// BetterLeader returns a voter through which a majority could write, if that is not true of the leader.
func (vs Voters) BetterLeader() (id string, ok bool) {
	i := slices.IndexFunc(vs, func(v Voter) bool { return v.Successor })
	if i < 0 || vs.majority(func(v Voter) bool { return v.Sends && v.Returns }) {
		return "", false
	}
	return vs[i].ID, true
}
