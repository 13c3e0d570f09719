// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checked"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// File, in a node's directory, has its state:
//
//	{"version": 1, "stage": "excepting", "awaited": ["b"], "older": {"web": "2027-01-04T12:00:00Z"}}
//
// It is replaced atomically. A node whose file is damaged is fresh, and so demands the proof.
const File = "key-proof.json"

const fileVersion = 1

type record struct {
	Version int `json:"version"`
	state
}

// load returns the state of a directory, which may be empty, and whether File has it. Any of the files in signs shows that
// the node has run before.
func load(dir string, signs []string) (s state, saved bool, err error) {
	if dir == "" {
		return state{Stage: fresh}, false, nil
	}
	name := filepath.Join(dir, File)
	text, err := vfs.OS{}.ReadFile(name)
	if err == nil {
		s, err = parse(text)
	}
	switch {
	case err == nil:
		return s, true, nil
	case !errors.Is(err, fs.ErrNotExist):
		return state{Stage: fresh}, false, fmt.Errorf("%s: %w", name, err)
	}
	return initial(dir, signs), false, nil
}

// initial returns the state of a directory without File.
func initial(dir string, signs []string) state {
	exists := func(sign string) bool {
		_, err := os.Stat(filepath.Join(dir, sign))
		return err == nil
	}
	if dir != "" && slices.ContainsFunc(signs, exists) {
		return state{Stage: excepting}
	}
	return state{Stage: fresh}
}

// remove deletes File durably, if it exists.
func remove(dir string) error {
	if dir == "" {
		return nil
	}
	err := vfs.OS{}.Remove(filepath.Join(dir, File))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(dir)
}

func parse(text []byte) (state, error) {
	var r record
	if err := checked.Unmarshal(text, &r); err != nil {
		return state{}, err
	}
	if r.Version != fileVersion {
		return state{}, fmt.Errorf("it has version %d, but this binary supports %d", r.Version, fileVersion)
	}
	if !slices.Contains([]stage{fresh, excepting, enforcing}, r.Stage) {
		return state{}, fmt.Errorf("it has the unknown stage %q", r.Stage)
	}
	return r.state, nil
}

func save(dir string, s state) error {
	if dir == "" {
		return nil
	}
	text, err := checked.Marshal(record{fileVersion, s})
	if err != nil {
		return err
	}
	if err := (vfs.OS{}).MkdirAll(dir); err != nil { // on a client node, the directory may not exist yet
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(dir, File), append(text, '\n'))
}
