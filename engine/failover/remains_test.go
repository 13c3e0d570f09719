// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// termLog has one character per entry: its term, or "-" if it is lost.
type termLog string

func (l termLog) Close() error { return nil }

func (l termLog) GetLog(index uint64, e *raft.Log) error {
	if index == 0 || index > uint64(len(l)) || l[index-1] == '-' {
		return raft.ErrLogNotFound
	}
	*e = raft.Log{Index: index, Term: uint64(l[index-1] - '0')}
	return nil
}

// A stoppedLog describes the files of a log. Its operations are numbered from 11.
type stoppedLog struct {
	ops       []*op
	fenced    seq
	noFence   bool
	flip      seq  // the operation whose record is damaged
	adopted   bool // a later process than the fence's wrote the chain
	abandoned bool
}

func (s stoppedLog) write(t *testing.T) (dir string) {
	t.Helper()
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	dir, side, sum := t.TempDir(), t.TempDir(), logSum("log")
	j, _, err := openJournal(vfs.OS{}, sideDir(side, "store", "default"), Identity{Log: "log"}, 2*journalStart, 2, false, func() {})
	check(err)
	epoch := uint64(1<<32 + 1)
	if s.adopted {
		epoch = nextEpochRange(epoch)
	}
	var records []byte
	prev := sum
	for i, o := range s.ops {
		o.seq, o.size = seq(11+i), recordSize(o)
		records, prev = appendRecord(records, o, sum, prev, epoch, o.seq-1)
		if o.seq == s.flip {
			records[len(records)-1] ^= 1
		}
	}
	_, err = j.files[0].file.WriteAt(records, journalStart)
	if s.abandoned {
		check(abandonFile(vfs.OS{}, j.files[0].path), abandonFile(vfs.OS{}, j.files[1].path))
	}
	rec := logRecord{Log: "log"}
	rec.arm(side, j)
	check(err, j.Close(), writeRecord(vfs.OS{}, dir, rec))
	if !s.noFence {
		slots := make([]byte, 2*fenceSlot)
		copy(slots, encodeFence(1, fence{epoch: 1 << 32, seq: s.fenced}, sum))
		check(os.WriteFile(filepath.Join(dir, fenceName), slots, 0o600))
	}
	return dir
}

func TestOpenRemains(t *testing.T) {
	add := func(first uint64, terms ...uint64) *op {
		o := &op{kind: opAppend}
		for i, term := range terms {
			o.logs = append(o.logs, &raft.Log{Index: first + uint64(i), Term: term})
		}
		return o
	}
	cut := func(index uint64) *op { return &op{kind: opTruncate, index: index} }
	for name, tc := range map[string]struct {
		primary termLog
		files   stoppedLog
		want    string // "|" is a seam, and "?" an unknown end
	}{
		"appends":                 {"11", stoppedLog{ops: []*op{add(3, 2, 2), add(5, 3)}}, "11223"},
		"replaces a suffix":       {"1111", stoppedLog{ops: []*op{cut(3), add(3, 2)}}, "112"},
		"only truncates":          {"1111", stoppedLog{ops: []*op{cut(3)}}, "11"},
		"truncates itself":        {"111", stoppedLog{ops: []*op{add(2, 1, 1, 1), cut(3)}}, "11"},
		"resets":                  {"11", stoppedLog{ops: []*op{{kind: opReset}, add(4, 2)}}, "---2"},
		"below the fence":         {"133", stoppedLog{ops: []*op{add(2, 2, 2, 2)}, fenced: 11}, "133"},
		"primary is ahead":        {"1-112", stoppedLog{ops: []*op{add(2, 1, 1)}}, "11112"},
		"primary may be ahead":    {"11-2", stoppedLog{ops: []*op{add(3, 1)}}, "111|2"},
		"damaged record":          {"1", stoppedLog{ops: []*op{add(2, 1), add(3, 1), add(4, 1)}, flip: 12}, "11?"},
		"damaged last record":     {"1", stoppedLog{ops: []*op{add(2, 1), add(3, 1)}, flip: 12}, "11?"},
		"damaged only record":     {"1", stoppedLog{ops: []*op{add(2, 1)}, flip: 11}, "1?"},
		"adopted records lost":    {"11", stoppedLog{ops: []*op{add(3, 3)}, adopted: true}, "11|3"},
		"abandoned":               {"1", stoppedLog{ops: []*op{add(2, 2)}, abandoned: true}, "12?"},
		"no fence, overlapping":   {"11", stoppedLog{ops: []*op{add(2, 1, 2)}, noFence: true}, "112?"},
		"no fence, adjacent":      {"11", stoppedLog{ops: []*op{add(3, 2)}, noFence: true}, "11|2?"},
		"no fence, stale journal": {"133", stoppedLog{ops: []*op{cut(2), add(2, 2, 2, 2)}, noFence: true}, "133?"},
	} {
		t.Run(name, func(t *testing.T) {
			log, err := OpenRemains(tc.files.write(t), nil, remains.Log{Entries: tc.primary, First: 1, Last: uint64(len(tc.primary)), EndKnown: true})
			if err != nil {
				t.Fatal(err)
			}
			defer log.Close()
			var got string
			for index := uint64(1); index < 10; index++ {
				if slices.Contains(log.Seams, index) {
					got += "|"
				}
				var e raft.Log
				if log.GetLog(index, &e) == nil {
					got += fmt.Sprint(e.Term)
				} else if index <= log.Last {
					got += "-"
				}
			}
			if !log.EndKnown {
				got += "?"
			}
			if got != tc.want {
				t.Errorf("got %s, want %s; damage: %v", got, tc.want, log.Damage)
			}
		})
	}
}
