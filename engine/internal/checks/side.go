// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package checks

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checked"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// The side file is a JSON array of the files that the data disk lacks. It exists only until that disk has caught up. At a
// start, the copy with the higher Serial counts.

// SideFileName is the name of the side file, in the directory of the node's first store on its side disk.
const SideFileName = "services.json"

const (
	// sideAfter is how long the data disk has before a change is written to the side disk too.
	sideAfter = 250 * time.Millisecond
	// sideReadTimeout is how long the start waits for the side disk.
	sideReadTimeout = 2 * time.Second
)

// readSide returns the content of the side file, and whether the file may exist. A side disk that fails does not stop the node.
func (a *Agent) readSide() (files []*file, exists bool) {
	if a.cfg.SideFile == "" {
		return nil, false
	}
	type result struct {
		files []*file
		err   error
	}
	done := make(chan result, 1) // buffered: the start may have continued
	go func() {
		var r result
		b, err := readFile(a.cfg.SideFS, a.cfg.SideFile)
		if r.err = err; err == nil {
			r.files, r.err = decodeSideFile(b)
		}
		done <- r
	}()
	r := result{err: os.ErrDeadlineExceeded}
	select {
	case r = <-done:
	case <-time.After(sideReadTimeout):
	}
	switch {
	case errors.Is(r.err, fs.ErrNotExist):
		return nil, false
	case r.err != nil:
		a.cfg.Logger.Warn("cannot read the side disk: services that changed while the data disk was stalled may be outdated", "file", a.cfg.SideFile, "error", r.err)
		return nil, true
	}
	return slices.DeleteFunc(r.files, func(f *file) bool { return f == nil || f.Version != fileVersion }), true
}

// encodeSideFile returns a JSON array of files, each with its checksum.
func encodeSideFile(files []*file) (_ []byte, err error) {
	all := make([]json.RawMessage, len(files))
	for i, f := range files {
		if all[i], err = checked.Marshal(f); err != nil {
			return nil, err
		}
	}
	return json.Marshal(all)
}

func decodeSideFile(data []byte) ([]*file, error) {
	var all []json.RawMessage
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, err
	}
	files := make([]*file, len(all))
	for i := range all {
		if err := checked.Unmarshal(all[i], &files[i]); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// saveToSide keeps the side file equal to the unsaved files while the data disk is late, until the agent is closed.
func (a *Agent) saveToSide(exists bool) {
	for {
		if !exists && !a.awaitLateDisk() {
			return
		}
		var err error
		if exists, err = a.writeSide(); err != nil {
			a.cfg.Logger.Debug("cannot write services to the side disk", "error", err)
			if !sleep(a.ctx, retryAfter) {
				return
			}
		} else if exists && !a.awaitSideWake() {
			return
		}
	}
}

func (a *Agent) awaitSideWake() bool {
	select {
	case <-a.sideWake:
		return a.ctx.Err() == nil
	case <-a.ctx.Done():
		return false
	}
}

// awaitLateDisk returns true once a change has been unsaved for sideAfter, and false when the agent is closed.
func (a *Agent) awaitLateDisk() bool {
	for a.awaitSideWake() {
		a.mu.Lock()
		before := a.mu.clock
		a.mu.Unlock()
		if !sleep(a.ctx, sideAfter) {
			break
		}
		a.mu.Lock()
		late := slices.ContainsFunc(slices.Collect(maps.Values(a.mu.unsaved)), func(u *unsaved) bool { return u.first <= before })
		a.mu.Unlock()
		if late {
			return true
		}
	}
	return false
}

// writeSide replaces the side file, or removes it if nothing is unsaved. It reports whether the file may exist afterwards.
func (a *Agent) writeSide() (exists bool, err error) {
	a.mu.Lock()
	files, clock := a.filesLocked(slices.Collect(maps.Keys(a.mu.unsaved))...), a.mu.clock
	for service := range files {
		a.mu.onSide[service] = true
	}
	a.mu.Unlock()
	if len(files) == 0 {
		err = removeFile(a.cfg.SideFS, a.cfg.SideFile)
	} else {
		var b []byte
		if b, err = encodeSideFile(slices.Collect(maps.Values(files))); err == nil {
			err = vfs.WriteFileAtomic(a.cfg.SideFS, a.cfg.SideFile, b)
		}
	}
	if err != nil {
		return true, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.mu.onSide, func(service string, _ bool) bool { return files[service] == nil })
	a.mu.sideSaved = clock
	broadcast(&a.mu.progress)
	return len(files) > 0, nil
}
