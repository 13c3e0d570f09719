// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package damage

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/reclaim"
)

// A KeptFile is a file of evidence. Only files below the names that repairs generate count as such.
type KeptFile struct {
	Path  string
	Bytes int64
	Stamp string // when it was kept; sorts by time
	// Aside is the partition's directory that a rejoin has set aside with this file, or empty. Such a file was not replaced
	// from this server's own state, so it may be the last copy of some data.
	Aside string
	// Intact means that it is not the file that caused the rejoin.
	Intact bool
}

// JournalSuffix returns what a rejoin appends to the name of a journal's directory.
func JournalSuffix(at time.Time) string { return journalInfix + Stamp(at) }

const journalInfix = ".corrupt-"

var (
	// replacedRE matches the files of a partition that a rejoin replaces. Others, such as the snapshots of an earlier lineage,
	// may exist nowhere else.
	replacedRE = lazyregexp.New(`^(LOCK|applied(\.new)?|fence|failover\.(json|lock)|raft\.db|` +
		`wal/([0-9a-f-]+\.wal|wal-meta\.db|durable-end|spare(\.tmp)?)|` +
		`snapshots/[0-9-]+(\.tmp)?/(state\.bin|meta\.json|meta\.crc))$`)
	// journalRE matches the files of a journal.
	journalRE = lazyregexp.New(`^(LOCK|\w+\.jnl(\.new)?)$`)
	// corruptJournalRE matches a journal file without needed records, which package failover has renamed.
	corruptJournalRE = lazyregexp.New(`^corrupt-(\d{8}T\d{6}Z)-\d+$`)
)

// quarantined reports whether the data of the partition in dir may differ from that of the other servers.
func quarantined(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, "diverged.json"))
	return !errors.Is(err, fs.ErrNotExist)
}

func isStamp(s string) bool {
	_, err := time.Parse(stampLayout, s)
	return err == nil
}

// KeptInStore returns a partition's evidence on its data disk. It omits what it cannot list.
func KeptInStore(store, partition string) (kept []KeptFile) {
	dirs, _ := ListEvidence(store) // what is omitted is not deleted
	for _, dir := range dirs {
		stamp, ok := strings.CutSuffix(filepath.Base(dir), "-"+partition)
		if !ok || !isStamp(stamp) {
			continue
		}
		aside := filepath.Join(dir, partition)
		for _, f := range filesBelow(dir, stamp) {
			name, inAside := strings.CutPrefix(f.Path, aside+"/")
			switch {
			case !inAside:
				kept = append(kept, f)
			case replacedRE.MatchString(name) && !quarantined(aside):
				kept = append(kept, f.setAside(aside, name))
			}
		}
	}
	return kept
}

// KeptOnSide returns a partition's evidence in its store's directory on a side disk. It omits what it cannot list.
func KeptOnSide(side, store, partition string) (kept []KeptFile) {
	dirs, _ := os.ReadDir(side) // the log reports a failing side disk
	for _, dir := range dirs {
		stamp, ok := strings.CutPrefix(dir.Name(), partition+journalInfix)
		if !ok || !isStamp(stamp) {
			continue
		}
		aside := filepath.Join(store, EvidenceDir, stamp+"-"+partition, partition)
		for _, f := range filesBelow(filepath.Join(side, dir.Name()), stamp) {
			name := filepath.Base(f.Path)
			if (journalRE.MatchString(name) || corruptJournalRE.MatchString(name)) && !quarantined(aside) {
				kept = append(kept, f.setAside(aside, name))
			}
		}
	}
	for _, f := range filesBelow(filepath.Join(side, partition), "") {
		match := corruptJournalRE.FindStringSubmatch(filepath.Base(f.Path))
		if match != nil {
			f.Stamp = match[1]
			kept = append(kept, f)
		}
	}
	return kept
}

// setAside marks a file of a rejoin. name was its path within the directory of the partition or of the journal.
func (f KeptFile) setAside(aside, name string) KeptFile {
	cause, ok := errors.AsType[*vfs.CorruptError](Condemned(aside))
	f.Aside = aside
	f.Intact = ok && !strings.HasSuffix(cause.Path, "/"+name)
	return f
}

// filesBelow returns the regular files below dir. It follows no links.
func filesBelow(dir, stamp string) (files []KeptFile) {
	_ = filepath.Walk(dir, func(path string, info fs.FileInfo, _ error) error { // what cannot be listed is not deleted
		if info != nil && info.Mode().IsRegular() {
			files = append(files, KeptFile{Path: path, Bytes: info.Size(), Stamp: stamp})
		}
		return nil
	})
	return files
}

// ReplacedBytes returns how much of the partition in dir could be deleted after a rejoin.
func ReplacedBytes(dir string) (bytes int64) {
	if quarantined(dir) {
		return 0
	}
	for _, f := range filesBelow(dir, "") {
		if replacedRE.MatchString(strings.TrimPrefix(f.Path, dir+"/")) {
			bytes += f.Bytes
		}
	}
	return bytes
}

// Bytes returns the total size of files.
func Bytes(files []KeptFile) (bytes int64) {
	for _, f := range files {
		bytes += f.Bytes
	}
	return bytes
}

// A Copy is what is known about another copy of the data that a rejoin has set aside.
type Copy int

const (
	// Unproven means that the files may be the last copy.
	Unproven Copy = iota
	// OnLeader means that the same lineage has a leader, which has every committed entry.
	OnLeader
	// OnThisServer means that this server has also caught up with that leader.
	OnThisServer
)

// Expire selects the files to delete from a disk that has room bytes left for evidence, which may be negative. It also
// returns those that may be deleted later. Intact files go first, and then the oldest.
func Expire(kept []KeptFile, room int64, copyOf func(aside string) Copy) (expired, expendable []KeptFile) {
	var intact, damaged []KeptFile
	for _, f := range slices.SortedStableFunc(slices.Values(kept), func(a, b KeptFile) int { return cmp.Compare(a.Stamp, b.Stamp) }) {
		other := OnThisServer
		if f.Aside != "" {
			other = copyOf(f.Aside)
		}
		switch {
		case other == Unproven:
		case !f.Intact:
			damaged = append(damaged, f)
		case other == OnLeader:
			intact = append(intact, f)
		default:
			expired = append(expired, f)
			room += f.Bytes
		}
	}
	expendable = slices.Concat(intact, damaged)
	for room < 0 && len(expendable) > 0 {
		expired = append(expired, expendable[0])
		room += expendable[0].Bytes
		expendable = expendable[1:]
	}
	return expired, expendable
}

// Delete deletes the file, but not its directory, which records the repair. It may reappear after a crash.
func (f KeptFile) Delete() error {
	err := reclaim.After(func() error { return vfs.OS{}.Remove(f.Path) }, f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
