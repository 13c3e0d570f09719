// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package provision

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// A trace is what the host knows about the files of a step, beyond its entry in the record. It has a file of its own, because
// it can be large, and because 0.6.0 refuses a record with other fields. If it is lost, an upload is placed again.
type trace struct {
	Format int `json:"format"`
	// Placed is set for a step that uploads.
	Placed *upload.Placement `json:"placed,omitempty"`
	// UsedUntil is as in Facts.
	UsedUntil string `json:"used_until,omitempty"`
}

const tracesName = "files"

func traceFile(step string) statefile.File[trace] {
	return statefile.File[trace]{Name: step + ".json", Encoding: statefile.CheckedLine, Version: 1,
		VersionOf: func(t *trace) *int { return &t.Format }, CreatesDir: true}
}

func (h *Host) tracesDir() string { return filepath.Join(h.dir, tracesName) }

// trace returns the trace of a step. It is empty if the file is missing or unusable.
func (h *Host) trace(step string) (trace, error) {
	t, _, err := traceFile(step).Load(h.tracesDir())
	if statefile.IsUnusable(err) {
		return trace{}, nil
	}
	return t, err
}

func (h *Host) saveTrace(step string, t trace) error { return traceFile(step).Save(h.tracesDir(), t) }

// removeTrace need not be durable: a trace that returns only makes steps run again.
func (h *Host) removeTrace(step string) error {
	if err := os.Remove(traceFile(step).Path(h.tracesDir())); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// A sighting is the present state of the files of a step.
type sighting struct {
	// drift describes how they differ from what is recorded, or is empty.
	drift string
	// disk is that of a step with content, or nil if its file is missing. trace has the state of an upload.
	disk  *Disk
	trace trace
}

// inspect compares the files of a step with its entry and its trace.
func (h *Host) inspect(ctx context.Context, s *Step, e Entry, t trace, key Key) (now sighting, err error) {
	now.trace = t
	switch {
	case e.Disk != nil:
		now.disk, err = inspectFile(e.Disk.Path, s.Name, key)
		now.drift = drift(e.Disk, now.disk)
	case !s.uploads():
	case t.Placed == nil:
		now.drift = "the list of its files is lost"
	default:
		now.trace.Placed = new(upload.Placement)
		now.drift, *now.trace.Placed, err = t.Placed.Drift(ctx)
	}
	return now, err
}

// facts returns the inputs of a plan. It inspects the files of completed steps only if look is true, and never those of an
// edited step, which runs anyway.
func (h *Host) facts(ctx context.Context, steps []Step, record Record, key Key, look bool) (Facts, error) {
	f := Facts{Node: h.node, Record: record, Key: key, Drift: map[string]string{}, UsedUntil: map[string]string{}, Expired: map[string]bool{}}
	for i := range steps {
		s := &steps[i]
		e, recorded := record.Steps[s.Name]
		if !recorded || s.File == nil {
			continue
		}
		t, err := h.trace(s.Name)
		if err != nil {
			return f, err
		}
		f.UsedUntil[s.Name] = t.UsedUntil
		edited := e.Hash != hash(s.attributes(key, e.Attributes))
		if !look || e.State != Finished || edited {
			continue
		}
		now, err := h.inspect(ctx, s, e, t, key)
		if err != nil {
			return f, err
		}
		if now.expired() && slices.ContainsFunc(steps[i+1:], func(later Step) bool { return later.Shell != nil }) {
			f.Expired[s.Name] = true
			continue
		}
		f.Drift[s.Name] = now.drift
	}
	return f, nil
}

// expired reports whether all files of an upload have vanished from a directory that the system empties, as it may at a boot.
func (s sighting) expired() bool {
	left := s.trace.Placed
	if s.drift == "" || left == nil || slices.ContainsFunc(left.Entries, func(e upload.State) bool { return e.Kind == upload.File }) {
		return false
	}
	return strings.HasPrefix(left.Directory+"/", "/tmp/") || strings.HasPrefix(left.Directory+"/", "/var/tmp/")
}

func (r *run) inspect(ctx context.Context, s *Step) (sighting, error) {
	t, err := r.host.trace(s.Name)
	if err != nil {
		return sighting{}, err
	}
	return r.host.inspect(ctx, s, r.record.Steps[s.Name], t, r.given.key)
}

// watch is called before a step runs. It adds the skipped steps before it to r.watched, unless their files have changed already.
func (r *run) watch(ctx context.Context) error {
	for _, s := range r.skipped {
		if _, recorded := r.record.Steps[s.Name]; !recorded || s.File == nil {
			continue
		}
		now, err := r.inspect(ctx, s)
		if err != nil {
			return err
		}
		if now.drift == "" {
			r.watched = append(r.watched, s)
		}
	}
	r.skipped = nil
	return nil
}

// adopt is called when a step has succeeded. What it has done to the files of earlier steps is their wanted state from now on,
// and not drift. The caller writes the record.
func (r *run) adopt(ctx context.Context, by *Step) error {
	for _, s := range r.watched {
		now, err := r.inspect(ctx, s)
		if err != nil {
			return err
		}
		if now.drift == "" {
			continue
		}
		now.trace.UsedUntil = by.Name
		if err := r.host.saveTrace(s.Name, now.trace); err != nil {
			return err
		}
		e := r.record.Steps[s.Name]
		e.Disk = now.disk
		if e.Disk != nil && e.Disk.Sum == "" { // it is no longer a file that can be compared
			e.Disk = nil
		}
		r.record.Steps[s.Name] = e
	}
	if by.File != nil {
		r.watched = append(r.watched, by)
	}
	if by.File != nil && by.uploads() { // it has written a new trace
		return nil
	}
	return r.host.removeTrace(by.Name)
}
