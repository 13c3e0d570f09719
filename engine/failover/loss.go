// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// An armed journal that is lost may have held acknowledged writes and votes, and nothing on the primary shows whether it did.
// The log then opens only with an operator's consent. The consent is a file that Open acts on, so that a tool which runs as
// another user changes none of the log's own files.
const consentName = "accept-journal-loss"

const (
	// keepPrimary is the remedy for a journal that cannot be brought back.
	keepPrimary = "If that is impossible and no other server can lead, keep this store and run `holdfast operator accept-journal-loss` " +
		"with its directory: votes and acknowledged writes may be lost, but only those that the data disk lacks"
	// lostSide is the remedy for a missing journal of an armed side disk.
	lostSide = "Mount the side disk and restart. " + keepPrimary

	// lostOperations is more than any journal holds.
	lostOperations = 1 << 40
)

// AcceptJournalLoss permits the next Open of the log in dir to continue without the records of an armed journal that is missing,
// corrupt or newer than the log. Records that can be replayed still are. It does nothing if no side disk is armed, and
// returns vfs.ErrLocked while the log is open.
func AcceptJournalLoss(dir string) error {
	sides, err := Armed(dir)
	if err != nil || len(sides) == 0 {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(dir, consentName), nil)
}

// errMissing returns the error for an armed journal in dir with too few files. That is damage if the side disk works. A disk
// that does not work may just not be mounted yet.
func (o *opening) errMissing(side, dir string, files int) error {
	err := fmt.Errorf("%w: it has %d of at least %d files of the log %s. "+lostSide, ErrSideMissing, files, initialFiles, o.cfg.Dir)
	if disk := o.cfg.Side; disk != nil && disk.Dir() == side {
		<-disk.probed // like any call on an armed disk, this is bounded by the caller of Open
		if disk.Err() == nil {
			return &vfs.CorruptError{Path: dir, Err: err}
		}
	}
	return err
}

// withRemedy adds the next step to the cause of an error that reports a corrupt journal.
func withRemedy(err error) error {
	corrupt, ok := errors.AsType[*vfs.CorruptError](err)
	if !ok || errors.Is(err, ErrSideMissing) || errors.Is(err, vfs.ErrOlderStore) {
		return err
	}
	return vfs.Corrupt(corrupt.Path, "%w. Restore the side disk. "+keepPrimary, corrupt.Err)
}

// applyConsent gives up the lost records if AcceptJournalLoss was called, and returns the resulting fence. Each step may be
// repeated after a crash. The consent is removed before the log accepts a write, so it never covers a later loss.
func (o *opening) applyConsent(rec *logRecord, id Identity, file *fenceFile, fenced fence) (fence, error) {
	cfg := &o.cfg
	names, err := cfg.FS.List(cfg.Dir)
	if err != nil || !slices.Contains(names, consentName) {
		return fenced, err
	}
	o.setStep("examining the side journals of %s", cfg.Dir)
	cause := o.trimRemains(*rec, id, fenced)
	if cause == nil {
		cause = o.checkRemains(*rec, id, fenced)
		if cause != nil && !errors.Is(cause, vfs.ErrOlderStore) { // the files were just readable, so the next start tries again
			return fenced, cause
		}
	}
	if cause == nil {
		cfg.Logger.Warn("an operator accepted the loss of journal records: replaying those that remain", "dir", cfg.Dir)
		return fenced, removeDurably(cfg.FS, cfg.Dir, consentName)
	}
	unreplayable := errors.Is(cause, vfs.ErrCorrupt) // unlike a lock, a lack of permissions or the format of a later release
	if !unreplayable && !errors.Is(cause, ErrSideMissing) && !errors.Is(cause, ErrForeignJournal) {
		return fenced, cause
	}
	cfg.Logger.Warn("an operator accepted the loss of the side journal: starting from the data disk alone", "dir", cfg.Dir, "sides", rec.Armed)
	if unreplayable {
		o.keepRemains(*rec, id) // before the fence makes them look unneeded
	}
	fenced.seq += lostOperations // if the journal reappears, the fence has passed all its records
	if err := file.writeBoth(fenced); err != nil {
		return fenced, err
	}
	*rec = logRecord{Log: rec.Log}
	if err := writeRecord(cfg.FS, cfg.Dir, *rec); err != nil {
		return fenced, err
	}
	return fenced, removeDurably(cfg.FS, cfg.Dir, consentName)
}

// checkRemains returns vfs.ErrOlderStore if the journals, which form a chain, do not continue the primary.
func (o *opening) checkRemains(rec logRecord, id Identity, fenced fence) error {
	primary, err := o.cfg.Open()
	if err != nil {
		return nil //nolint:nilerr // Open reports it next, and the repair of the primary needs the journal
	}
	first, last, err := bounds(primary)
	if errors.Join(err, primary.Close()) != nil {
		return nil //nolint:nilerr // as above
	}
	return o.withRemains(rec, id, func(runs []run) error {
		sum := logSum(rec.Log)
		needed, err := chain(runs, sum, fenced)
		if err != nil {
			return err
		}
		return o.cfg.checkContinues(first, last, needed, sum, fenced)
	})
}

// trimRemains abandons the corrupt files of the armed journals and those after a gap. It returns nil if the rest can be
// replayed.
func (o *opening) trimRemains(rec logRecord, id Identity, fenced fence) error {
	for failed := ""; ; {
		var unusable []string
		err := o.withRemains(rec, id, func(runs []run) error {
			unusable = filesAfterGap(runs, logSum(rec.Log), fenced)
			return nil
		})
		corrupt, ok := errors.AsType[*vfs.CorruptError](err)
		switch {
		case err == nil:
			if len(unusable) == 0 {
				return nil
			}
		case !ok || !strings.HasSuffix(corrupt.Path, journalSuffix):
			return err
		case errors.Is(err, vfs.ErrUnreadable) && corrupt.Path != failed:
			failed = corrupt.Path // one failed read proves too little
		default:
			unusable = []string{corrupt.Path}
		}
		for _, path := range unusable {
			o.cfg.Logger.Warn("abandoning a journal file that cannot be replayed", "path", path)
			if err := abandonFile(o.cfg.FS, path); err != nil {
				return err
			}
		}
	}
}

// filesAfterGap returns the newest files, as few as possible, without which the runs form a chain.
func filesAfterGap(runs []run, sum uint32, fenced fence) (paths []string) {
	slices.SortFunc(runs, func(a, b run) int {
		x, y := a.newestTrace(), b.newestTrace()
		return cmp.Or(cmp.Compare(y.epoch, x.epoch), cmp.Compare(y.seq, x.seq), cmp.Compare(b.first, a.first))
	})
	for i := range runs {
		if _, err := chain(runs[i:], sum, fenced); err == nil {
			break
		}
		paths = append(paths, runs[i].file.path)
	}
	return paths
}

// newestTrace returns the newest operation that a run's file contains or reports as durable.
func (r *run) newestTrace() fence {
	newest := fence{epoch: r.epoch, seq: r.last}
	for epoch, durable := range r.durable {
		if epoch > newest.epoch || (epoch == newest.epoch && durable > newest.seq) {
			newest = fence{epoch: epoch, seq: durable}
		}
	}
	return newest
}

// abandonFile renames a journal file that may have the only copy of some writes, so that nothing overwrites or deletes it.
func abandonFile(fsys vfs.FS, path string) error {
	dir, name := filepath.Split(path)
	return fsys.Rename(path, filepath.Join(dir, asideName("abandoned", name)))
}

// withRemains forgets which files the armed journals should have, and calls use with the runs of the existing ones, which
// are open meanwhile.
func (o *opening) withRemains(rec logRecord, id Identity, use func([]run) error) error {
	for _, side := range rec.Armed {
		dir := sideDir(side, id.Store, id.Partition)
		if err := removeDurably(o.cfg.FS, dir, inventoryName); err != nil {
			return fmt.Errorf("%w. Repair the side disk, or unmount it to start without it", err)
		}
	}
	trial := &opening{cfg: o.cfg}
	trial.cfg.Previous = rec.Armed // a disk that was only removed from the configuration is not lost
	journals, err := trial.openArmed(rec, id)
	if err == nil {
		var runs []run
		for _, j := range journals {
			runs = append(runs, j.runs...)
		}
		err = use(runs)
	}
	for _, c := range trial.closers {
		err = errors.Join(err, c.Close())
	}
	return err
}

// keepRemains renames the files of abandoned journals, so that they are not overwritten. A failure must not prevent the start.
func (o *opening) keepRemains(rec logRecord, id Identity) {
	for _, side := range rec.Armed {
		dir := sideDir(side, id.Store, id.Partition)
		names, err := o.cfg.FS.List(dir)
		for _, name := range names {
			if strings.HasSuffix(name, journalSuffix) {
				err = errors.Join(err, abandonFile(o.cfg.FS, filepath.Join(dir, name)))
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			o.cfg.Logger.Warn("cannot keep the files of an abandoned journal", "dir", dir, "error", err)
		}
	}
}
