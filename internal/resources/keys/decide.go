// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"bytes"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// verdict is what a change does with one existing key.
type verdict int

const (
	untouched  verdict = iota
	adopt              // it has the configured value, and is new to this resource
	write              // the plan has shown this version
	overwrite          // it is unchanged since the cluster's initial restore
	remove             // the plan has shown this version
	relinquish         // it is due for deletion, but another resource seems to have adopted it
	spare              // it is due for deletion, but is held as a lock
	refuse
	refuseLock // it is due for a write, but belongs to a lock
)

// judge decides what happens to an existing key. The parameter restored may be nil.
func (c Change) judge(pair api.KVPair, restored *api.Restored) verdict {
	want, wanted := c.Want[pair.Key]
	had, known := c.Had[pair.Key]
	shown := known && had.Index == pair.ModifyIndex
	fromRestore := restored.HasKey(c.Partition, pair.ModifyIndex)
	kept := want.Keep && (want.Flags == nil || shown && *want.Flags == pair.Flags)
	switch {
	case !wanted && known && (pair.Held() || had.Undeclared && pair.IsLock()):
		return spare
	case !wanted && known:
		return c.judgeDropped(pair, had)
	case !wanted && c.Had == nil && !fromRestore:
		return refuse
	case !wanted: // the next plan shows it
		return untouched
	case kept && known && c.Imported:
		return adopt
	case kept, want.equals(pair) && !c.claims(pair.Key):
		return untouched
	case want.equals(pair):
		return adopt
	case pair.Held(), c.Prefix && !known && pair.IsLock(): // no plan shows the latter
		return refuseLock
	case shown:
		return write
	case fromRestore:
		return overwrite
	}
	return refuse
}

// claims reports whether a wanted key is new to the resource.
func (c Change) claims(key string) bool {
	had, known := c.Had[key]
	return !known || had.Undeclared || c.Imported
}

// judgeDropped is judge for a key that the state has and the configuration lacks.
func (c Change) judgeDropped(pair api.KVPair, had Held) verdict {
	same := !had.Hidden && bytes.Equal(had.Data, pair.Value)
	switch {
	case c.Ceded[pair.Key]:
		return relinquish
	case had.Index == pair.ModifyIndex:
		return remove
	case c.Want != nil:
		return refuse
	case had.Index == 0 && (same || had.Hidden): // Terraform withholds the versions when it replaces a tainted prefix
		return remove
	case same, had.Hidden && !c.Prefix: // a write-only value cannot be compared
		return relinquish
	}
	return refuse
}

// steps are the requests that make a change, and what to report about them.
type steps struct {
	// claims are the existing keys that are new to the resource. They are created again before their mark or write.
	claims []api.KVPair
	// marks rewrite adopted keys with the values that they have.
	marks []api.TxnOp
	// ops have the deletions last.
	ops                               []api.TxnOp
	overwritten, relinquished, spared []string
}

// decide returns the steps that lead from the current keys to the wanted ones, or an error that wraps ErrConflict.
func (c Change) decide(current []api.KVPair, restored *api.Restored) (steps, error) {
	var s steps
	var deletions []api.TxnOp
	missing := maps.Clone(c.Want)
	for _, pair := range current {
		delete(missing, pair.Key)
		v := c.judge(pair, restored)
		if (v == adopt || v == write) && c.claims(pair.Key) {
			s.claims = append(s.claims, pair)
		}
		switch v {
		case untouched:
		case adopt:
			s.marks = append(s.marks, c.Want[pair.Key].replacing(pair))
		case overwrite:
			s.overwritten = append(s.overwritten, pair.Key)
			fallthrough
		case write:
			s.ops = append(s.ops, c.Want[pair.Key].replacing(pair))
		case remove:
			deletions = append(deletions, api.TxnOp{Verb: api.VerbDeleteCAS, Key: pair.Key, Index: pair.ModifyIndex})
		case relinquish:
			s.relinquished = append(s.relinquished, pair.Key)
		case spare:
			s.spared = append(s.spared, pair.Key)
		case refuseLock:
			return steps{}, c.locked(pair.Key)
		case refuse:
			return steps{}, c.conflict(pair.Key)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(missing)) {
		want := missing[key]
		_, deleted := c.Had[key]
		if deleted && !c.Prefix && (restored == nil || want.Keep) { // a restored snapshot may be older than the key
			return steps{}, c.conflict(key)
		}
		if !want.Keep {
			s.ops = append(s.ops, want.replacing(api.KVPair{Key: key}))
		}
	}
	s.ops = append(s.ops, deletions...)
	return s, nil
}

// replacing returns the operation that writes the value over one version of a key.
func (v Value) replacing(pair api.KVPair) api.TxnOp {
	op := api.TxnOp{Verb: api.VerbCAS, Key: pair.Key, Value: v.Data, Flags: v.flagsFor(pair), Index: pair.ModifyIndex}
	if v.Keep {
		op.Value = pair.Value
	}
	return op
}
