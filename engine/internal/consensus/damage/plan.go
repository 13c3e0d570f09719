// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package damage keeps track of a partition's corrupt files, decides how each is repaired, and keeps them as evidence.
// Package repair acts on its decisions.
//
// On disk, in a store:
//
//	corrupt/TIME-PARTITION/       corrupt files, or a partition's directory; Expire decides when files are deleted
//	raft/PARTITION/corrupt.json   the partition's directory must be set aside before the server starts again
package damage

import (
	"path/filepath"
	"slices"
	"strings"
)

// A Kind is the role of a file, which determines its repair.
type Kind int

const (
	// Log is a file of the log. A snapshot makes its entries unnecessary.
	Log Kind = iota
	// Snapshot is a file of a raft snapshot. A new snapshot supersedes it.
	Snapshot
	// Failover is the fence, the record of the side disks or a journal file. Like the kinds Lineage and Identity, it is repaired by
	// rewriting it from memory.
	Failover
	Lineage
	Identity
)

// KindOf classifies a file of the partition in dir.
func KindOf(path, dir string) Kind {
	rel, _ := filepath.Rel(dir, path) // empty on an error
	switch rel = filepath.ToSlash(rel); {
	case strings.HasPrefix(rel, "snapshots/"):
		return Snapshot
	case rel == "fence", rel == "failover.json", filepath.Ext(path) == ".jnl":
		return Failover
	case rel == "lineage.json":
		return Lineage
	case rel == "../../holdfast-store.json":
		return Identity
	}
	return Log
}

// MaxRounds is how many completed repairs from memory a file may outlast. More than one may be needed: the first repair may
// leave an entry next to the corrupt one, and the second may only close that entry's segment.
const MaxRounds = 3

// An Action is what a running server does about its corrupt files.
type Action int

const (
	// None means that no file is corrupt.
	None Action = iota
	// Report only shows them in the status.
	Report
	// FromMemory replaces the files of Plan.Kinds with the state in memory.
	FromMemory
	// Rejoin asks the leader for permission to set the partition's data aside, because of Plan.Cause.
	Rejoin
)

// A Plan is the next step of a repair.
type Plan struct {
	Action Action
	Kinds  []Kind
	Cause  Finding
}

// Next plans the next step for the partition in dir. Repairs from memory come first, because they cost no failure
// tolerance and make a restart possible.
func Next(findings []Finding, dir string, autoRepair bool) (p Plan) {
	if len(findings) > 0 && !autoRepair {
		return Plan{Action: Report}
	}
	for _, f := range findings {
		// The identity is not part of the partition's data, so a rejoin would not replace it.
		if kind := KindOf(f.Err.Path, dir); (f.Rounds < MaxRounds || kind == Identity) && !slices.Contains(p.Kinds, kind) {
			p.Action, p.Kinds = FromMemory, append(p.Kinds, kind)
		}
	}
	if p.Action == None && len(findings) > 0 {
		return Plan{Action: Rejoin, Cause: findings[0]}
	}
	return p
}
