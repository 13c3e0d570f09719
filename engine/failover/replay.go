// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// replayLogEvery is how often a long replay logs its progress.
const replayLogEvery = 10 * time.Second

// A replay applies the runs of a chain to the primary, one file at a time.
type replay struct {
	log      *Log
	fenced   fence // the fence on the disk
	at       fence // the last operation that was replayed
	appends  bool  // the chain has no other operation above the fence
	replayed int
}

// replay applies the journal records above the fence to the primary, and advances the fence so that they are never
// replayed over later operations. The new fence also starts this process's range of epoch numbers (rule 13), so that no
// number is reused, whatever a torn journal still contains. It leaves records that do not fit in o.adopted.
func (o *opening) replay(l *Log, journals []armedJournal, sum uint32, fenced fence) error {
	var runs []run
	epoch := fenced.epoch
	for _, j := range journals {
		runs = append(runs, j.runs...)
		epoch = max(epoch, j.journal.epoch)
	}
	for _, r := range runs {
		for stray := range r.durable { // after an adoption, a torn write may be the only trace of an epoch
			epoch = max(epoch, stray)
		}
	}
	runs, err := chain(runs, sum, fenced)
	if err != nil {
		return fmt.Errorf("the journal of the log %s: %w", o.cfg.Dir, withRemedy(inFile(journals[0].journal.dir, err)))
	}
	o.setStep("replaying %d journal files onto %s", len(runs), o.cfg.Dir)
	p := replay{log: l, fenced: fenced, at: fenced, appends: !slices.ContainsFunc(runs, func(r run) bool { return r.other > fenced.seq })}
	runs, o.adopted, err = p.split(runs, journals, sum)
	if err != nil {
		return err
	}
	logged := time.Now()
	for i := range runs {
		// Write the fence before each file. The first write makes the fence that was read durable, in case its earlier
		// sync failed. The later writes record progress, so that an interrupted replay can resume.
		if err := p.fence(); err != nil {
			return err
		}
		if time.Since(logged) >= replayLogEvery {
			logged = time.Now()
			o.cfg.Logger.Info("replaying the side journal", "dir", o.cfg.Dir, "files_done", i, "files", len(runs))
		}
		if err := p.run(&runs[i], sum); err != nil {
			return err
		}
	}
	epoch = nextEpochRange(epoch)
	if len(o.adopted) == 0 {
		p.at.epoch = epoch
	}
	if err := p.fence(); err != nil {
		return err
	}
	l.mu.tracker = opTracker{last: p.at.seq, applied: p.at.seq, fenced: p.at.seq, epoch: epoch, either: o.cfg.Hedge != HedgeAuto}
	l.mu.hedge.fixed = o.cfg.Hedge
	l.mu.replayed = p.replayed
	if p.replayed > 0 {
		o.cfg.Logger.Info("replayed the side journal", "dir", o.cfg.Dir, "operations", p.replayed)
	}
	return nil
}

func (p *replay) fence() error {
	p.fenced = p.at
	return p.log.fence.writeBoth(p.at)
}

func (p *replay) run(r *run, sum uint32) error {
	l := p.log
	ops, err := r.above(p.at.seq, sum)
	if err != nil {
		return err
	}
	for len(ops) > 0 {
		head, n := ops[0], 1
		if p.at.seq > p.fenced.seq && head.shortens() {
			// After a crash, earlier operations must not be replayed onto the shortened log. See opTracker.mayShorten.
			if err := p.fence(); err != nil {
				return err
			}
		}
		if head.kind == opAppend {
			n = mergeable(ops, maxOp, func(*op) bool { return true })
		}
		if err := p.apply(ops[:n]); err != nil {
			return fmt.Errorf("replaying operation %d onto %s: %w", head.seq, l.cfg.Dir, err)
		}
		p.at, p.replayed, ops = fence{epoch: r.epoch, seq: ops[n-1].seq}, p.replayed+n, ops[n:]
		l.cfg.Progress()
	}
	return nil
}

// apply replays one operation, or consecutive appends.
func (p *replay) apply(batch []*op) (err error) {
	var entries []*raft.Log
	for _, o := range batch {
		entries = append(entries, o.logs...)
	}
	if p.appends {
		if entries, err = p.log.missing(entries); err != nil || len(entries) == 0 {
			return err
		}
	}
	return p.log.primary.apply(batch[0], entries)
}

// missing drops the leading entries that the primary already has unchanged. Rewriting them would truncate later
// entries, which may have been acknowledged (rule 19). For the same reason, an unreadable entry is an error and is not
// overwritten.
func (l *Log) missing(entries []*raft.Log) ([]*raft.Log, error) {
	for len(entries) > 0 && entries[0].Index < l.primary.first { // compacted or skipped
		entries = entries[1:]
	}
	for len(entries) > 0 && l.primary.last != 0 && entries[0].Index <= l.primary.last {
		var has raft.Log
		e := entries[0]
		err := l.primary.store.GetLog(e.Index, &has)
		if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
			return nil, err
		}
		if err != nil || has.Term != e.Term || has.Type != e.Type || !bytes.Equal(has.Data, e.Data) || !bytes.Equal(has.Extensions, e.Extensions) {
			break
		}
		entries = entries[1:]
	}
	return entries, nil //nolint:nilerr // an entry that is not found is written again
}

// nextEpochRange returns the first epoch number of a process that starts after epoch. Each process has its own range of 2^32
// numbers.
func nextEpochRange(epoch uint64) uint64 { return (epoch>>32 + 1) << 32 }
