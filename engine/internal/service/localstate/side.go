// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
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

// A sideRead is the result of reading the side file.
type sideRead struct {
	files  []*file
	exists bool  // or may exist
	err    error // of the disk; the content is unknown
}

// readSide reads the side file. A corrupt file is treated as empty.
func (a *Agent) readSide() sideRead {
	b, err := readFile(a.cfg.SideFS, a.cfg.SideFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return sideRead{}
	case err != nil:
		return sideRead{exists: true, err: err}
	}
	files, err := decodeSideFile(b)
	if err != nil {
		a.cfg.Logger.Warn("a file on the side disk is corrupt: services that changed while the data disk was stalled may be outdated", "file", a.cfg.SideFile, "error", err)
	}
	return sideRead{files: files, exists: true}
}

// readSideAtStart is readSide with a timeout. A side disk that fails does not stop the node.
func (a *Agent) readSideAtStart() sideRead {
	if a.cfg.SideFile == "" {
		return sideRead{}
	}
	done := make(chan sideRead, 1) // buffered: the start may have continued
	go func() { done <- a.readSide() }()
	r := sideRead{exists: true, err: os.ErrDeadlineExceeded}
	select {
	case r = <-done:
	case <-time.After(sideReadTimeout):
	}
	if r.err != nil {
		a.cfg.Logger.Warn("cannot read the side disk: services that changed while the data disk was stalled are outdated until it responds", "file", a.cfg.SideFile, "error", r.err)
	}
	return r
}

// readSideLate keeps reading a side file that the start could not read, and applies it. It abandons the file only if the
// data disk hangs, because new changes then need its place. It returns false when the agent is closed.
func (a *Agent) readSideLate() bool {
	for retry.Sleep(a.ctx, retryAfter) {
		r := a.readSide()
		a.mu.Lock()
		serials, done := a.mu.beforeSide, r.err == nil || a.diskHangsLocked()
		if done && a.ctx.Err() == nil {
			a.mu.beforeSide = nil
			for _, f := range r.files {
				if a.mu.onSide[f.ID] = true; f.Serial > serials[f.ID] {
					a.replayLocked(f)
				}
			}
		}
		a.mu.Unlock()
		if done {
			return a.ctx.Err() == nil
		}
	}
	return false
}

// replayLocked applies what clients have registered in a file. The configuration's definitions stay as they are.
func (a *Agent) replayLocked(f *file) {
	ch := &change{}
	switch s := a.mu.services[f.ID]; {
	case f.ID == "", s != nil && s.configured:
	case f.Service == nil || f.Configured:
		a.putServiceLocked(ch, f.ID, nil)
		return
	default:
		a.putServiceLocked(ch, f.ID, f.restore(a.cfg.Node))
	}
	for _, c := range a.checksOfLocked(f.ID) {
		if !c.configured {
			a.putCheckLocked(ch, c.def.CheckID, nil)
		}
	}
	for i := range f.Checks {
		if c := &f.Checks[i]; !c.Configured && a.mu.checks[c.Definition.CheckID] == nil {
			a.putCheckLocked(ch, c.Definition.CheckID, c.restore(a.cfg.Node))
		}
	}
}

// supersedeSideLocked keeps an unread side file from replacing a service that has changed since the start.
func (a *Agent) supersedeSideLocked(service string) {
	if a.mu.beforeSide != nil {
		a.mu.beforeSide[service] = math.MaxUint64
	}
}

// encodeSideFile returns a JSON array of files, each with its checksum.
func encodeSideFile(files []*file) (_ []byte, err error) {
	all := make([]json.RawMessage, len(files))
	for i, f := range files {
		if all[i], err = fileFormat.Encode(*f); err != nil {
			return nil, err
		}
	}
	return json.Marshal(all)
}

// decodeSideFile omits the files of other versions.
func decodeSideFile(data []byte) ([]*file, error) {
	var all []json.RawMessage
	if err := json.Unmarshal(data, &all); err != nil {
		return nil, err
	}
	var files []*file
	for _, text := range all {
		switch f, err := fileFormat.Decode(text); {
		case err == nil:
			files = append(files, &f)
		case !errors.Is(err, statefile.ErrVersion):
			return nil, fmt.Errorf("a service in the file %w", err)
		}
	}
	return files, nil
}

// saveToSide keeps the side file equal to the unsaved files while the data disk is late, until the agent is closed.
func (a *Agent) saveToSide(atStart sideRead) {
	if atStart.err != nil && !a.readSideLate() {
		return
	}
	for exists := atStart.exists; ; {
		if !exists && !a.awaitLateDisk() {
			return
		}
		var err error
		if exists, err = a.writeSide(); err != nil {
			a.cfg.Logger.Debug("cannot write services to the side disk", "error", err)
			if !retry.Sleep(a.ctx, retryAfter) {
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
		if !retry.Sleep(a.ctx, sideAfter) {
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
	a.mu.diskMoved = time.Now()
	broadcast(&a.mu.progress)
	return len(files) > 0, nil
}
