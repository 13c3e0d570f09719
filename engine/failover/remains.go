// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"errors"
	"math"
	"path/filepath"
	"slices"
	"sort"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// OpenRemains returns the stopped log in dir as a replay of its journals onto primary would leave it, as far as they can be
// read. sides are directories to search besides the recorded ones. It changes no file, and keeps the entries of one journal file
// in memory. Damage is part of the result, and not an error. Closing the result does not close primary.
func OpenRemains(dir string, sides []string, primary remains.Log) (remains.Log, error) {
	if err := checkUnlocked(filepath.Join(dir, lockName)); err != nil {
		return remains.Log{}, err
	}
	s := &journalSearch{fs: vfs.Classified(vfs.OS{}), dir: dir}
	v := &replayed{journalSearch: s, primary: primary, last: primary.Last, hidden: math.MaxUint64}
	err := s.load(sides)
	switch {
	case err != nil:
	case s.fenced == nil:
		err = s.note(v.extend())
	default:
		err = s.note(v.replay(*s.fenced))
	}
	if err != nil {
		return remains.Log{}, errors.Join(err, s.close())
	}
	log := primary
	log.Entries = v
	log.Last = v.last
	if len(v.pieces) > 0 {
		log.First = min(v.pieces[0].first, cmp.Or(primary.First, math.MaxUint64))
	}
	log.EndKnown = primary.EndKnown && len(s.damage) == 0
	log.Seams = slices.Concat(primary.Seams, v.seams)
	log.Damage = slices.Concat(primary.Damage, s.damage)
	return log, nil
}

// A piece is the part of a journaled append that no later operation has removed.
type piece struct {
	first, last uint64
	run         *run
	seq         seq
}

// A pieceList is in ascending order, without overlaps.
type pieceList []piece

// below returns the pieces without the entries from index on. It may change ps.
func (ps pieceList) below(index uint64) pieceList {
	n := sort.Search(len(ps), func(i int) bool { return ps[i].first >= index })
	if n > 0 {
		ps[n-1].last = min(ps[n-1].last, index-1)
	}
	return ps[:n]
}

// from returns the pieces that have entries from index on.
func (ps pieceList) from(index uint64) pieceList {
	return ps[sort.Search(len(ps), func(i int) bool { return ps[i].last >= index }):]
}

// An outcome is what a sequence of operations does to a log.
type outcome struct {
	// cut is the lowest index that they remove or replace.
	cut    uint64
	pieces pieceList
	// appends means that the last change of the log is an append.
	appends bool
}

func (out *outcome) apply(r *run, o *op) {
	if o.kind != opAppend && !o.shortens() {
		return
	}
	out.appends = o.kind == opAppend
	from := max(o.index, 1) // a reset has no index
	if out.appends {
		from = o.firstIndex()
	}
	out.cut = min(out.cut, from)
	out.pieces = out.pieces.below(from)
	if out.appends {
		out.pieces = append(out.pieces, piece{first: from, last: o.lastIndex(), run: r, seq: o.seq})
	}
}

// replayed implements remains.Entries.
type replayed struct {
	*journalSearch
	primary remains.Log
	hidden  uint64    // the primary's entries from this index on were removed
	pieces  pieceList // they take precedence over the primary
	last    uint64
	seams   []uint64

	cached    *run
	cachedOps []*op
}

// replay applies the chain above the fence, up to its first gap.
func (v *replayed) replay(fenced fence) error {
	runs, err := v.usableChain(fenced)
	if err != nil {
		return err
	}
	out, err := v.outcomeOf(runs, fenced.seq)
	if err != nil {
		return err
	}
	v.hidden = out.cut
	v.pieces = out.pieces
	v.last = min(v.last, out.cut-1)
	if len(out.pieces) == 0 {
		return nil
	}
	v.last = out.pieces[len(out.pieces)-1].last
	// The operations before a chain are on the primary, unless that has lost its end, or a later process had adopted them.
	adopted := runs[0].epoch >= nextEpochRange(fenced.epoch) && runs[0].first > fenced.seq+1
	if adopted || !v.primary.EndKnown {
		v.seams = append(v.seams, out.pieces[0].first)
	}
	if out.appends && v.primary.Last > v.last {
		return v.keepLater()
	}
	return nil
}

// usableChain is like chain, but notes damage and returns the runs before it.
func (v *replayed) usableChain(fenced fence) ([]run, error) {
	sum := logSum(v.record.Log)
	runs, err := chain(v.runs, sum, fenced)
	if err == nil {
		return runs, nil
	}
	v.damage = append(v.damage, inFile(filepath.Dir(v.runs[0].file.path), err))
	for i := range v.runs {
		v.runs[i].durable = nil
	}
	unusable := filesAfterGap(v.runs, sum, fenced)
	return chain(slices.DeleteFunc(v.runs, func(r run) bool { return slices.Contains(unusable, r.file.path) }), sum, fenced)
}

// keepLater keeps the entries that the primary has after the journal's last one (rule 19), unless the journal replaces them.
func (v *replayed) keepLater() error {
	var journaled, stored raft.Log
	if err := v.GetLog(v.last, &journaled); err != nil {
		return err
	}
	switch {
	case v.primary.GetLog(v.last, &stored) != nil:
		v.seams = append(v.seams, v.last+1)
	case stored.Term != journaled.Term:
		return nil
	}
	v.hidden = math.MaxUint64
	v.last = v.primary.Last
	return nil
}

// extend is for a log without a fence, any of whose records may be outdated. It removes nothing, and only adds entries that
// continue the log.
func (v *replayed) extend() error {
	all, err := segments(v.runs, logSum(v.record.Log))
	if err != nil {
		return inFile(filepath.Dir(v.runs[0].file.path), err)
	}
	for _, s := range all {
		out, err := v.outcomeOf(s.runs, 0)
		if err != nil {
			return err
		}
		later := out.pieces.from(v.last + 1)
		if len(later) == 0 {
			continue
		}
		var journaled, known raft.Log
		switch {
		case v.read(out.pieces, v.last, &journaled) != nil, v.GetLog(v.last, &known) != nil:
			v.seams = append(v.seams, max(later[0].first, v.last+1))
		case journaled.Term != known.Term:
			continue
		}
		later[0].first = max(later[0].first, v.last+1)
		v.pieces = append(v.pieces, later...)
		v.last = later[len(later)-1].last
	}
	return nil
}

func (v *replayed) outcomeOf(runs []run, after seq) (outcome, error) {
	out := outcome{cut: math.MaxUint64}
	for i := range runs {
		ops, err := runs[i].above(after, logSum(v.record.Log))
		if err != nil {
			return out, err
		}
		for _, o := range ops {
			out.apply(&runs[i], o)
		}
	}
	return out, nil
}

func (v *replayed) read(ps pieceList, index uint64, log *raft.Log) error {
	ps = ps.from(index)
	if len(ps) == 0 || ps[0].first > index {
		return raft.ErrLogNotFound
	}
	p := ps[0]
	if v.cached != p.run {
		ops, err := p.run.above(0, logSum(v.record.Log))
		if err != nil {
			return err
		}
		v.cached, v.cachedOps = p.run, ops
	}
	o := v.cachedOps[p.seq-v.cachedOps[0].seq]
	*log = *o.logs[index-o.firstIndex()]
	return nil
}

func (v *replayed) GetLog(index uint64, log *raft.Log) error {
	err := v.read(v.pieces, index, log)
	if errors.Is(err, raft.ErrLogNotFound) && index < v.hidden {
		return v.primary.GetLog(index, log)
	}
	return err
}

func (v *replayed) Close() error { return v.close() }
