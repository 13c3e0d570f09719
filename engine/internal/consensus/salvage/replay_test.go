// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// terms is a log with one character per entry: its term, "-" if it is lost, or "n" if a newer version wrote it.
type terms string

func (l terms) Close() error { return nil }

func (l terms) GetLog(index uint64, e *raft.Log) error {
	if index > uint64(len(l)) || l[index-1] == '-' {
		return raft.ErrLogNotFound
	}
	*e = raft.Log{Index: index, Term: uint64(l[index-1] - '0'), Data: kv.AppendBatch(nil, kv.Command{Op: kv.OpPut, Key: fmt.Sprint(index)})}
	if l[index-1] == 'n' {
		e.Data[2] = 99 // the version follows two bytes of magic
	}
	return nil
}

// TestReplay fails if follows always returns true, or superseded false.
func TestReplay(t *testing.T) {
	type snapshot = raftlog.StoredSnapshot
	for name, tc := range map[string]struct {
		log                  terms
		seams                []uint64
		from, damaged        snapshot
		servers              []raft.Server
		unverified           bool
		entry                uint64
		missing, unconfirmed Range
		err                  error
	}{
		"no entry is skipped":           {log: "11-11", entry: 2, missing: Range{3, 5}, unconfirmed: Range{1, 2}},
		"damage below the snapshot":     {log: "1--22", from: snapshot{Index: 3, Term: 1}, entry: 5, unconfirmed: Range{4, 5}},
		"seam within a term":            {log: "1112", seams: []uint64{3}, entry: 4, unconfirmed: Range{1, 4}},
		"seam between terms":            {log: "1133", seams: []uint64{3}, entry: 2, missing: Range{3, 4}, unconfirmed: Range{1, 2}},
		"falling term":                  {log: "132", entry: 2, missing: Range{3, 3}, unconfirmed: Range{1, 2}},
		"snapshot replaces the log":     {log: "1133", from: snapshot{Index: 2, Term: 2}, entry: 2},
		"damaged snapshot confirms":     {log: "1111", damaged: snapshot{Index: 3, Term: 1}, entry: 4, unconfirmed: Range{4, 4}},
		"damaged snapshot contradicts":  {log: "1111", damaged: snapshot{Index: 3, Term: 2}, entry: 2, missing: Range{3, 4}, unconfirmed: Range{1, 2}},
		"damaged snapshot is ahead":     {log: "11", damaged: snapshot{Index: 9, Term: 2}, entry: 2, missing: Range{3, 9}, unconfirmed: Range{1, 2}},
		"only server":                   {log: "11", servers: []raft.Server{{ID: "a"}}, entry: 2},
		"removed server":                {log: "11", servers: []raft.Server{{ID: "b"}}, entry: 2, unconfirmed: Range{1, 2}},
		"newer version":                 {log: "1n", entry: 1, err: kv.ErrVersion},
		"the same without any checksum": {log: "1n", unverified: true, entry: 1, missing: Range{2, 2}, unconfirmed: Range{1, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			p := &Partition{Snapshot: tc.from.Index, Entry: tc.from.Index, Term: tc.from.Term}
			r := replay{
				Partition: p, machine: kv.New(), snapshots: []snapshot{tc.damaged}, self: "a", servers: tc.servers,
				log: remains.Log{Entries: tc.log, First: 1, Last: uint64(len(tc.log)), Seams: tc.seams, Unverified: tc.unverified},
			}
			err := r.run(t.Context())
			if !errors.Is(err, tc.err) || p.Entry != tc.entry || p.Missing != tc.missing || p.Unconfirmed != tc.unconfirmed {
				t.Errorf("got %+v, %v", p, err)
			}
			if uint64(r.machine.Keys()) != p.Entry-p.Snapshot {
				t.Errorf("it has applied %d entries", r.machine.Keys())
			}
		})
	}
}

func TestEmptyLogHidesItsEnd(t *testing.T) {
	p := &Partition{Snapshot: 3, Entry: 3, Term: 1}
	r := replay{Partition: p, machine: kv.New(), log: remains.Log{Entries: terms(""), EndKnown: true}}
	if err := r.run(t.Context()); err != nil || p.EndKnown {
		t.Errorf("got %+v, %v", p, err)
	}
}
