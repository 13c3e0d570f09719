// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"
	"slices"
)

// A start cannot replay a journal that is larger than the primary's disk, and only a running raft can tell which entries
// a snapshot may replace. Such a start adopts the records instead: they become the queue of a log that has failed over,
// as if the process had never stopped (rule 23).

// split returns the runs that a start replays, and those that it adopts.
func (p *replay) split(runs []run, journals []armedJournal, sum uint32) (replayed, adopted []run, err error) {
	l := p.log
	room := l.cfg.Room()
	fits, err := p.fits(runs, sum, room)
	if fits || err != nil {
		return runs, nil, err
	}
	if l.side == nil || len(journals) != 1 || journals[0].side != l.side.Dir() {
		return nil, nil, fmt.Errorf("the journal on %s does not fit on the disk of %s. Free up space there, "+
			"or start once more with that side disk, so that a snapshot can replace the journal", journals[0].side, l.cfg.Dir)
	}
	// The side disk may be full, and an election has to be written somewhere. Each run that is replayed frees a file.
	free := len(journals[0].journal.files) - len(runs)
	n := 0
	for free+n < preparedFiles && runs[n].bytes <= room {
		room -= runs[n].bytes
		n++
	}
	return runs[:n], runs[n:], nil
}

// fits reports whether replaying the runs adds at most room bytes to the primary.
func (p *replay) fits(runs []run, sum uint32, room int64) (bool, error) {
	var bytes int64
	for _, r := range runs {
		bytes += r.bytes
	}
	if len(runs) == 0 || bytes <= room {
		return true, nil
	}
	oldest, err := runs[0].above(p.at.seq, sum)
	if err != nil {
		return false, err
	}
	bytes -= runs[0].bytes // the fence may have passed most of it
	for _, o := range oldest {
		bytes += int64(o.size)
	}
	if bytes <= room || !p.appends {
		return bytes <= room, nil
	}
	// A primary that has all the entries may also have later ones, which it has acknowledged (rule 19).
	newest, err := runs[len(runs)-1].above(p.at.seq, sum)
	if err != nil {
		return false, err
	}
	return p.log.primary.last >= newest[len(newest)-1].lastIndex(), nil
}

// adopt makes the records above the fence the queue of a log that has not started.
func (l *Log) adopt(runs []run, sum uint32) error {
	if len(runs) == 0 {
		return nil
	}
	ops, err := l.readBacklog(runs, sum)
	if err != nil {
		return err
	}
	// The primary may be ahead of the fence, and even of the journal. Such entries must not reappear at the next start.
	first := slices.IndexFunc(ops, func(o *op) bool { return o.kind == opAppend || o.shortens() })
	if first >= 0 && ops[first].kind == opAppend {
		if err := l.primary.removeFrom(ops[first].firstIndex()); err != nil {
			return err
		}
	}
	now := l.clock.now()
	for _, o := range ops {
		o.since = now
		if err := l.pushLocked(o); err != nil {
			return inFile(l.cfg.Dir, olderStore("%v", err))
		}
	}
	tracker := &l.mu.tracker
	tracker.adopt(max(runs[0].first, tracker.fenced+1), ops[len(ops)-1].seq)
	l.mu.queue.pinned = tracker.last
	l.mu.awaitsSnapshot = true
	l.mu.mode.since = now
	l.failOverLocked(now, "the journal does not fit on the primary's disk until a snapshot replaces it")
	return nil
}

// readBacklog returns the operations above the fence, with the appends spilled, and ensures that they are durable.
func (l *Log) readBacklog(runs []run, sum uint32) ([]*op, error) {
	durable := map[uint64]seq{}
	for _, r := range runs {
		durable[r.epoch] = max(durable[r.epoch], r.durable[r.epoch])
	}
	var backlog []*op
	for _, r := range runs {
		ops, err := r.above(0, sum)
		if err != nil {
			return nil, err
		}
		end := int64(journalStart)
		synced := end
		for _, o := range ops {
			o.file = r.file
			o.off = end
			end += int64(o.size)
			if o.seq <= durable[r.epoch] {
				synced = end
			}
		}
		if err := resync(r.file, synced, end); err != nil {
			return nil, sideAdvice(l.side.Dir(), err)
		}
		ops = slices.DeleteFunc(ops, func(o *op) bool { return o.seq <= l.mu.tracker.fenced })
		for len(ops) > 0 {
			o := new(*ops[0]) // a copy, which does not keep the file's other records in memory
			n := 1
			if o.kind == opAppend {
				n = mergeable(ops, maxExtent, func(*op) bool { return true })
				o = spilledOp(ops[:n], r.epoch)
			}
			o.adoptedFrom = r.epoch
			backlog = append(backlog, o)
			ops = ops[n:]
		}
		l.cfg.Progress()
	}
	return backlog, nil
}

// resync makes the last records of a file durable. It writes them again, because a sync that has failed leaves its
// pages readable, but no longer dirty.
func resync(f *journalFile, from, to int64) error {
	f.synced = to
	if from == to {
		return nil
	}
	b := make([]byte, to-from)
	if err := readExactly(f.file, b, from); err != nil {
		return inFile(f.path, err)
	}
	if _, err := f.file.WriteAt(b, from); err != nil {
		return err
	}
	return f.file.SyncData()
}

// fenceLocked returns the value of the next fence. Recovery ignores the epochs before the fence's, so it names the epoch
// of the oldest record that is still needed.
func (l *Log) fenceLocked() fence {
	v := fence{epoch: l.mu.tracker.epoch, seq: l.mu.tracker.applied}
	if v.seq < l.mu.tracker.adopted {
		v.epoch = l.mu.queue.ops[0].adoptedFrom
	}
	return v
}
