// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package upload

import (
	"context"
	"fmt"
	"path"
	"strings"
)

// Placement is the state in which a step has left its entries.
type Placement struct {
	// Directory is what the names are relative to.
	Directory string  `json:"directory"`
	Entries   []State `json:"entries"`
}

// State is an entry on the machine. The content of a file is empty if it is not known.
type State struct {
	Entry

	UID   int   `json:"uid,omitempty"`
	GID   int   `json:"gid,omitempty"`
	Stamp Stamp `json:"stamp,omitzero"`
	// Shared marks a directory, or a link to one, that the step has not created. Its owner and mode are not the step's concern.
	Shared bool `json:"shared,omitempty"`
}

// Stamp differs after every change of a file. Unlike the time of modification, no program can restore it.
type Stamp struct {
	Inode   uint64 `json:"inode"`
	Changed int64  `json:"changed"` // ctime, in nanoseconds
}

// driftBudget is how many bytes Drift hashes, so that a plan gets its answer within seconds. Only files with a new stamp are
// hashed, and those beyond the budget count as changed.
const driftBudget = 256 << 20

// Drift describes how the machine differs from the placement, or returns "" if it does not. It also returns the present
// state of the entries that still exist.
func (p Placement) Drift(ctx context.Context) (drift string, now Placement, err error) {
	t := Destination{Path: p.Directory, Last: p}.tree(nil)
	defer t.close()
	t.budget = driftBudget
	now = Placement{Directory: p.Directory, Entries: make([]State, 0, len(p.Entries))}
	changed := 0
	for _, was := range p.Entries {
		is, err := t.observe(ctx, was.Entry)
		if err != nil {
			return "", Placement{}, err
		}
		is.Shared = was.Shared
		if is.Kind != "" {
			now.Entries = append(now.Entries, is)
		}
		difference := was.difference(is)
		if difference == "" {
			continue
		}
		if changed++; changed == 1 {
			drift = fmt.Sprintf("%q: %s", path.Join(p.Directory, was.Name), difference)
		}
	}
	if changed > 1 {
		drift += fmt.Sprintf(", and %d more", changed-1)
	}
	return drift, now, nil
}

func (s State) difference(now State) string {
	switch {
	case now.Kind == "":
		return "it is missing"
	case s.Shared:
		return ""
	case now.Kind != s.Kind:
		return fmt.Sprintf("a %s instead of a %s", now.Kind, s.Kind)
	}
	var parts []string
	untouched := s.Kind == File && now.Stamp == s.Stamp
	equal := now.Content != "" && now.Content == s.Content
	if s.Kind != Directory && !untouched && !equal {
		parts = append(parts, "content")
	}
	if now.Mode != s.Mode {
		parts = append(parts, fmt.Sprintf("mode %04o instead of %04o", uint32(now.Mode), uint32(s.Mode)))
	}
	if now.UID != s.UID || now.GID != s.GID {
		parts = append(parts, fmt.Sprintf("owner %d:%d instead of %d:%d", now.UID, now.GID, s.UID, s.GID))
	}
	return strings.Join(parts, ", ")
}
