// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftlog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/statehash"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
)

// Options describe a partition that is not running.
type Options struct {
	Stores   *stores.Set // locked
	Store    int
	Servers  []contract.Server // including this one
	Endpoint *peernet.Endpoint
	// Progress is called whenever a disk or a peer has completed a step. It must not block.
	Progress func()
	// MakeRoom returns an error unless the data disk has space for more bytes.
	MakeRoom func(bytes int64) error
	Logger   hclog.Logger
}

// A Partition is what can be read of a partition that is not running.
type Partition struct {
	opts      Options
	place     stores.ClosedLog
	snapshots *raftlog.Snapshots
	log       joinedLog
	remains   remains
	damaged   []string // files of the log
	imported  bool     // an attempt has fetched a snapshot
	// unfit is why the partition cannot be restored, or nil. It supplies what it has regardless.
	unfit error
}

// Open reads and verifies a partition's files, and puts the endpoint behind the fence of its lineage. It fails if they
// can neither be restored nor supplied to others.
func Open(o Options) (*Partition, error) {
	p := &Partition{opts: o, place: o.Stores.ClosedLog(o.Store)}
	record, err := lineage.LoadExisting(p.place.Dir, p.place.Identity)
	if err != nil {
		return nil, err
	}
	if record.Superseded || statehash.Quarantined(p.place.Dir) {
		return nil, errors.New("the server's data is quarantined, or a recovery has abandoned it")
	}
	fence := new(peernet.Fence)
	fence.Init()
	fence.SetRecord(record)
	fence.Open()
	o.Endpoint.Guard(fence)
	p.snapshots, err = raftlog.OpenSnapshots(p.place.Dir, func(error) {}, o.Logger)
	if err != nil {
		return nil, err
	}
	_ = p.snapshots.Scrub(func(int) error { // it marks the corrupt snapshots, and each use verifies the others again
		o.Progress()
		return nil
	})
	p.unfit = p.openLog()
	if err := p.survey(); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	p.unfit = cmp.Or(p.unfit, p.remains.checkCurrent())
	return p, nil
}

// openLog opens as much as it can, and returns an error unless that proves the term, the vote and the end of the log.
func (p *Partition) openLog() error {
	p.log.journal = new(failover.Pending)
	primary, err := p.opts.Stores.Salvage(p.opts.Store)
	if err != nil {
		return fmt.Errorf("its term and vote cannot be verified: %w", err)
	}
	p.log.primary = primary
	first, last, exact := primary.Bounds()
	p.log.first = first
	p.log.last = last
	if damage.Condemned(p.place.Dir) != nil { // its journals may be gone
		return errors.New("it has started to rejoin the cluster")
	}
	journal, err := p.opts.Stores.Pending(p.opts.Store, p.opts.Progress)
	if err != nil {
		return fmt.Errorf("its latest votes and entries cannot be verified: %w", err)
	}
	p.log.journal = journal
	if !exact {
		return errors.New("the end of its log is lost, so it cannot determine which entries it has acknowledged")
	}
	return nil
}

// survey reads every entry.
func (p *Partition) survey() error {
	v, err := takeInventory(p.log, p.snapshots, 0, func(unreadable error) error {
		for _, file := range damage.Files(unreadable) {
			p.noteDamaged(file.Path)
		}
		p.opts.Progress()
		return nil
	})
	if err != nil {
		return err
	}
	journal := p.log.journal
	r := remains{inventory: *v, last: p.log.last, journalFirst: journal.First, journalLast: journal.Last, journalShortens: journal.Shortens}
	r.snapshotIndex, r.snapshotTerm = p.snapshots.Newest()
	if p.log.primary != nil {
		r.term = p.log.primary.CurrentTerm()
		for term, index := range p.log.primary.Terms() {
			r.History.add(term, index)
		}
	}
	p.remains = r
	return nil
}

func (p *Partition) noteDamaged(path string) {
	if !slices.Contains(p.damaged, path) {
		p.damaged = append(p.damaged, path)
	}
}

// Supply offers the intact entries and snapshots to the other servers. See Supplier.
func (p *Partition) Supply(ctx context.Context, spawn func(func()) bool) {
	v := p.remains.inventory
	s := Supplier{
		Log: p.log, Snapshots: p.snapshots, Policy: func() (Policy, error) { return Policy{}, nil }, Spawn: spawn,
		fixed: &v, progress: p.opts.Progress,
	}
	s.Listen(ctx, p.opts.Endpoint, p.place.Identity.Node)
}

// Close releases the files. The goroutines of Supply must have returned.
func (p *Partition) Close() error {
	err := p.log.journal.Close()
	if p.log.primary != nil {
		err = errors.Join(err, p.log.primary.Close())
	}
	return err
}

// A joinedLog is the log on the data disk with the entries that the journal appends to it.
type joinedLog struct {
	primary     logstore.Salvage // nil if nothing of it can be read
	first, last uint64           // of primary
	journal     *failover.Pending
}

func (l joinedLog) FirstIndex() (uint64, error) { return cmp.Or(l.first, l.journal.First), nil }
func (l joinedLog) LastIndex() (uint64, error)  { return max(l.last, l.journal.Last), nil }

func (l joinedLog) GetLog(index uint64, e *raft.Log) error {
	err := l.journal.GetLog(index, e)
	if errors.Is(err, raft.ErrLogNotFound) && l.primary != nil {
		return l.primary.GetLog(index, e)
	}
	return err
}
