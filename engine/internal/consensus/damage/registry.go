// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package damage

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// A Finding is a corrupt file.
type Finding struct {
	Err     *vfs.CorruptError
	FoundAt time.Time
	// ReadAt is when raft last failed to read the file. It is zero if only the scrubber has found it.
	ReadAt time.Time
	// Rounds counts the repairs from memory that have left a corrupt file of its kind.
	Rounds int
	// Kept means that the attempt to save the corrupt file as evidence is over.
	Kept bool
}

// A Registry holds the findings of one partition, one per file. It is safe for concurrent use, and does no I/O.
type Registry struct {
	onNew func(*vfs.CorruptError)
	added chan struct{} // a new finding → the repairer; depth 1; never closed

	mu struct {
		sync.Mutex
		all []Finding // the oldest first
	}
}

// NewRegistry returns an empty registry. onNew is called for each new finding.
func NewRegistry(onNew func(*vfs.CorruptError)) *Registry {
	return &Registry{onNew: onNew, added: make(chan struct{}, 1)}
}

// Added receives a value after Report has added a finding.
func (r *Registry) Added() <-chan struct{} { return r.added }

// Report records the corrupt files in the error of a read.
func (r *Registry) Report(err error) {
	if r.add(Files(err), time.Now()) {
		select {
		case r.added <- struct{}{}:
		default:
		}
	}
}

func (r *Registry) add(files []*vfs.CorruptError, readAt time.Time) bool {
	var added []*vfs.CorruptError
	now := time.Now() // the findings share one time, and therefore one evidence directory
	r.mu.Lock()
	for _, file := range files {
		if i := r.indexLocked(file.Path); i < 0 {
			r.mu.all, added = append(r.mu.all, Finding{Err: file, FoundAt: now, ReadAt: readAt}), append(added, file)
		} else if !readAt.IsZero() {
			r.mu.all[i].ReadAt = readAt
		}
	}
	r.mu.Unlock()
	for _, file := range added {
		r.onNew(file)
	}
	return len(added) > 0
}

func (r *Registry) indexLocked(path string) int {
	return slices.IndexFunc(r.mu.all, func(f Finding) bool { return f.Err.Path == path })
}

// Scrubbed records the corrupt files that a scrub has found. If it was complete, it also removes and returns the findings
// that neither it nor a read has confirmed since it started.
func (r *Registry) Scrubbed(files []*vfs.CorruptError, started time.Time, complete bool) (gone []Finding) {
	r.add(files, time.Time{})
	if !complete {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.all = slices.DeleteFunc(r.mu.all, func(f Finding) bool {
		if f.ReadAt.After(started) || slices.ContainsFunc(files, func(file *vfs.CorruptError) bool { return file.Path == f.Err.Path }) {
			return false
		}
		gone = append(gone, f)
		return true
	})
	return gone
}

// Update changes the finding for a path, if it exists.
func (r *Registry) Update(path string, change func(*Finding)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := r.indexLocked(path); i >= 0 {
		change(&r.mu.all[i])
	}
}

// CountRound records that the files of one kind, in the partition in dir, have been repaired from memory. The slice before
// holds the findings from the start of that repair. If a replacement file is corrupt too, it continues their count, so that
// repairs on a failing disk eventually stop.
func (r *Registry) CountRound(before []Finding, kind Kind, dir string) {
	rounds := 0
	for _, f := range before {
		if KindOf(f.Err.Path, dir) == kind {
			rounds = max(rounds, f.Rounds)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.mu.all {
		if f := &r.mu.all[i]; KindOf(f.Err.Path, dir) == kind {
			f.Rounds = rounds + 1
		}
	}
}

// All returns the findings, the oldest first.
func (r *Registry) All() []Finding {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.mu.all)
}

// Oldest returns the path of the oldest finding, or the empty string.
func (r *Registry) Oldest() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.all) == 0 {
		return ""
	}
	return r.mu.all[0].Err.Path
}

// Files returns all corrupt files that an error names.
func Files(err error) (files []*vfs.CorruptError) {
	switch e := err.(type) { //nolint:errorlint // it walks the tree, of which errors.As finds only the first match
	case nil:
		return nil
	case *vfs.CorruptError:
		return []*vfs.CorruptError{e}
	case interface{ Unwrap() []error }:
		for _, err := range e.Unwrap() {
			files = append(files, Files(err)...)
		}
		return files
	}
	return Files(errors.Unwrap(err))
}

// RecordFile marks a partition whose directory must be set aside. It moves with that directory, which completes the step
// atomically and documents the evidence. Only its existence matters:
//
//	{"version": 1, "path": "…", "error": "…", "found_at": "…"}
const RecordFile = "corrupt.json"

type record struct {
	Version int       `json:"version"`
	Path    string    `json:"path"`
	Error   string    `json:"error"`
	FoundAt time.Time `json:"found_at"`
}

var recordFile = statefile.File[record]{
	Name: RecordFile, Encoding: statefile.Indented,
	Version: 1, VersionOf: func(v *record) *int { return &v.Version },
}

// Condemn durably records that the partition in dir must be set aside because of a finding.
func Condemn(dir string, f Finding) error {
	return recordFile.Save(dir, record{Path: f.Err.Path, Error: f.Err.Err.Error(), FoundAt: f.FoundAt})
}

// Condemned returns the vfs.CorruptError that Condemn has recorded in dir, or nil.
func Condemned(dir string) error {
	path := filepath.Join(dir, RecordFile)
	data, err := vfs.ReadAll(vfs.OS{}.Open, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var r record
	if err := json.Unmarshal(data, &r); err != nil {
		return &vfs.CorruptError{Path: path, Err: err}
	}
	return &vfs.CorruptError{Path: r.Path, Err: errors.New(r.Error)}
}
