// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfstest

import (
	"fmt"
	"path/filepath"
	"strings"
)

// Kind is a set of methods of vfs.FS and vfs.File.
type Kind uint32

// The methods.
const (
	Create Kind = 1 << iota
	OpenReadWrite
	Open
	Rename
	Remove
	List
	SyncDir
	MkdirAll
	Lock
	Read
	Write
	Allocate
	SyncData
	Size
	Close
	Truncate
)

// Sets of methods.
const (
	Any Kind = 0
	// Syncs make things durable.
	Syncs = SyncData | SyncDir
	// Changes are the calls that modify the disk. A power failure can occur between any two.
	Changes = Create | Rename | Remove | MkdirAll | Write | Allocate | Truncate | Syncs
	// Disk are the calls that block on a hung disk. Opening, listing and closing are usually served from caches.
	Disk = Changes
)

var kindNames = []string{
	"create", "open-rw", "open", "rename", "remove", "list", "sync-dir", "mkdir",
	"lock", "read", "write", "allocate", "sync", "size", "close", "truncate",
}

// String names the methods as traces show them, joined with |.
func (k Kind) String() string {
	var names []string
	for i, name := range kindNames {
		if k&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return strings.Join(names, "|")
}

// Op is one call.
type Op struct {
	Kind Kind
	// Path is the file's current name, which follows renames of an open file.
	Path string
	// To is the new name of a Rename.
	To string
	// Off and Len are those of a Read or a Write; Off is the size of an Allocate or a Truncate.
	Off int64
	Len int
}

// String is the line of a trace: "write /d/a 0+512".
func (o Op) String() string {
	switch o.Kind {
	case Rename:
		return fmt.Sprintf("%v %s -> %s", o.Kind, o.Path, o.To)
	case Read, Write:
		return fmt.Sprintf("%v %s %d+%d", o.Kind, o.Path, o.Off, o.Len)
	case Allocate, Truncate:
		return fmt.Sprintf("%v %s %d", o.Kind, o.Path, o.Off)
	default:
		return fmt.Sprintf("%v %s", o.Kind, o.Path)
	}
}

// A Match selects calls. The zero value selects all.
type Match struct {
	// Kind is the set of methods, or Any.
	Kind Kind
	// Under restricts the match to a directory or a file, unless it is empty.
	Under string
	// Name is an optional filepath.Match pattern for the last path element. The new name of a Rename matches too.
	Name string
}

func (m Match) matches(o Op) bool {
	if m.Kind != Any && m.Kind&o.Kind == 0 {
		return false
	}
	return m.matchesPath(o.Path) || o.To != "" && m.matchesPath(o.To)
}

func (m Match) matchesPath(path string) bool {
	if m.Under != "" {
		rel, err := filepath.Rel(m.Under, path)
		if err != nil || rel == ".." || strings.HasPrefix(rel, ".."+string(filepath.Separator)) {
			return false
		}
	}
	if m.Name == "" {
		return true
	}
	ok, err := filepath.Match(m.Name, filepath.Base(path))
	if err != nil {
		panic(fmt.Sprintf("vfstest: the pattern %q: %v", m.Name, err))
	}
	return ok
}
