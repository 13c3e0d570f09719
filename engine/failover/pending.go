// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// Pending describes what the next Open will replay, for a caller that must repair the primary first. It holds the
// entries of one journal file in memory, and is safe for concurrent use.
type Pending struct {
	// First and Last are the indexes of the consecutive entries that the replay starts with, or zeros.
	First, Last uint64
	// Shortens reports that the replay then removes or replaces entries.
	Shortens bool

	files   []pendingFile
	at      seq // the last operation that was examined
	sum     uint32
	closers []io.Closer
	cached  atomic.Pointer[pendingEntries]
}

// A pendingFile is a run that the replay reads.
type pendingFile struct {
	run   *run
	after seq    // the replay skips the operations up to this one
	last  uint64 // the last entry of this run and those before it
}

type pendingEntries struct {
	file    *pendingFile
	entries []*raft.Log
}

// OpenPending verifies the record, the fence and the armed journals of a log that is not open, and fails as Open would
// if one is damaged. It does not open the primary, and replays nothing. It blocks while a disk hangs.
func OpenPending(cfg Config) (*Pending, error) {
	cfg.setDefaults()
	o := &opening{cfg: cfg}
	p := &Pending{}
	err := p.load(o)
	p.closers = o.closers
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

func (p *Pending) load(o *opening) error {
	cfg := &o.cfg
	rec, err := readRecord(cfg.FS, cfg.Dir)
	if err != nil {
		return err
	}
	p.sum = logSum(rec.Log)
	file, fenced, err := openFence(cfg.FS, cfg.Dir, p.sum, len(rec.Armed) == 0)
	if err != nil {
		return err
	}
	o.closers = append(o.closers, file)
	p.at = fenced.seq
	journals, err := o.openArmed(rec, Identity{Cluster: cfg.Cluster, Node: cfg.Node, Store: cfg.Store, Partition: cfg.Partition, Log: rec.Log})
	if err != nil {
		return err
	}
	var runs []run
	for _, j := range journals {
		runs = append(runs, j.runs...)
	}
	runs, err = chain(runs, p.sum, fenced)
	if err != nil {
		return err
	}
	for i := 0; i < len(runs) && !p.Shortens; i++ {
		if err := p.add(&runs[i]); err != nil {
			return err
		}
		cfg.Progress()
	}
	return nil
}

// add extends p with the operations of the next run.
func (p *Pending) add(r *run) error {
	ops, err := r.above(p.at, p.sum)
	if err != nil {
		return err
	}
	file := pendingFile{run: r, after: p.at}
	for _, o := range ops {
		p.at = o.seq
		p.Shortens = o.shortens() || (o.kind == opAppend && p.Last != 0 && o.firstIndex() != p.Last+1)
		if p.Shortens {
			break
		}
		if o.kind == opAppend {
			p.First = cmp.Or(p.First, o.firstIndex())
			p.Last = o.logs[len(o.logs)-1].Index
		}
	}
	file.last = p.Last
	p.files = append(p.files, file)
	return nil
}

// GetLog reads an entry from First to Last. It returns raft.ErrLogNotFound for any other index.
func (p *Pending) GetLog(index uint64, out *raft.Log) error {
	if index == 0 || index < p.First || index > p.Last {
		return raft.ErrLogNotFound
	}
	file := &p.files[sort.Search(len(p.files), func(i int) bool { return p.files[i].last >= index })]
	cached := p.cached.Load()
	if cached == nil || cached.file != file {
		ops, err := file.run.above(file.after, p.sum)
		if err != nil {
			return err
		}
		cached = &pendingEntries{file: file}
		for _, o := range ops {
			cached.entries = append(cached.entries, o.logs...)
		}
		p.cached.Store(cached)
	}
	*out = *cached.entries[index-cached.entries[0].Index]
	return nil
}

// Close releases the journals.
func (p *Pending) Close() (err error) {
	for _, c := range slices.Backward(p.closers) {
		err = errors.Join(err, c.Close())
	}
	return err
}
