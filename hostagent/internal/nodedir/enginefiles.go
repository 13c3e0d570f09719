// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package nodedir

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/layout"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// EngineFiles is the location and ownership of the files that the engine reads.
type EngineFiles struct {
	// Dir holds engine.json, logs.yaml and certs/.
	Dir string
	// UID and GID identify the engine's user. They are -1 if the engine runs as the agent's user.
	UID, GID int
}

// Certs returns the directory of the engine's certificates.
func (f EngineFiles) Certs() string { return filepath.Join(f.Dir, CertsDir) }

// Owner returns the owner of the engine's directories, or nil for the agent's user.
func (f EngineFiles) Owner() *layout.Owner {
	if f.UID < 0 {
		return nil
	}
	return &layout.Owner{UID: f.UID, GID: f.GID}
}

// Modes of the engine's read-only files, which root owns and the engine's group can read.
const (
	engineDirMode  = 0o750
	engineFileMode = 0o640
)

// WriteJSON atomically and durably replaces a file that the engine reads. An engine that starts concurrently finds
// either the old or the new file, and has permission to read both.
func (f EngineFiles) WriteJSON(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", name, err)
	}
	path := filepath.Join(f.Dir, name)
	if err := f.Write(path, append(b, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// CheckForeign returns an error if engine.json exists although the agent has no record of writing it, because the file then
// belongs to another engine. known indicates that the agent has such a record.
func (f EngineFiles) CheckForeign(known bool) error {
	path := filepath.Join(f.Dir, EngineFile)
	if _, err := os.Lstat(path); known || errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return &problem.Cause{What: "the node spec is refused", Why: path + " exists, but this agent did not write it",
		Next: "Find out which engine it belongs to, and rename it. This step changed nothing."}
}

// Write atomically and durably replaces the file at path, which is in f.Dir, with one that the engine can read.
func (f EngineFiles) Write(path string, data []byte) error {
	if f.UID < 0 {
		return vfs.WriteFileAtomic(vfs.OS{}, path, data)
	}
	if err := os.MkdirAll(f.Dir, engineDirMode); err != nil {
		return err
	}
	if err := errors.Join(os.Chown(f.Dir, 0, f.GID), os.Chmod(f.Dir, engineDirMode)); err != nil {
		return err
	}
	if f.holds(path, data) { // tools that watch /etc would report a change
		return vfs.OS{}.SyncDir(f.Dir) // an interrupted call may have ended before this step
	}
	return statefile.WriteOwned(path, data, statefile.Owner{UID: 0, GID: f.GID, Mode: engineFileMode})
}

// holds reports whether the file at path already has the content, owner and mode that Write gives it.
func (f EngineFiles) holds(path string, data []byte) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode() != engineFileMode {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || stat.Uid != 0 || int(stat.Gid) != f.GID {
		return false
	}
	content, err := os.ReadFile(path)
	return err == nil && bytes.Equal(content, data)
}
