// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package salvage

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A Report describes an archive. It has no values and no secrets. Its fields are the JSON of holdfast snapshot salvage.
type Report struct {
	// Complete means that the archive has every entry that the partitions held. Other servers may have later ones.
	Complete bool
	// Cluster, ClusterID and Node are empty if no store has an intact identity.
	Cluster, ClusterID, Node string
	Partitions               []*Partition
	// Settings are the last known cluster settings, which no archive contains.
	Settings map[string]string `json:",omitempty"`
	// SetAside lists the partitions that repairs have set aside in the stores. They were not read.
	SetAside []string `json:",omitempty"`
}

// A Partition describes what was salvaged of one partition. Entries are numbered as in raft's log.
type Partition struct {
	Name, Dir string
	// Salvaged is false if the archive omits the partition, because none of its data is left.
	Salvaged bool
	// Index is the partition's index, as in the ModifyIndex of a key.
	Index uint64
	Keys  int64
	// Snapshot is the last entry of the raft snapshot that was used, or 0.
	Snapshot uint64
	// Entry is the last entry in the archive. Term and Time are those of that entry, or of the snapshot.
	Entry, Term uint64
	Time        time.Time `json:",omitzero"`
	// Unconfirmed are the entries in the archive that may never have been committed.
	Unconfirmed Range `json:",omitzero"`
	// Missing are the entries after Entry that are known to have existed. Unreadable are the lost ones among them, and Changes
	// lists what the others attempted.
	Missing    Range    `json:",omitzero"`
	Unreadable []Range  `json:",omitempty"`
	Changes    []Change `json:",omitempty"`
	// EndKnown is false if the log may have had further entries.
	EndKnown bool
	// JournalMissing means that a journal which may have some of them was not found.
	JournalMissing bool `json:",omitempty"`
	// Unverified means that the log has no checksums, so a changed value cannot be detected.
	Unverified  bool `json:",omitempty"`
	Quarantined bool `json:",omitempty"`
	// Damage has the first problem of each file that was read.
	Damage []Damage `json:",omitempty"`
}

// Complete reports whether the archive has every entry that the partition held.
func (p *Partition) Complete() bool { return p.Salvaged && p.EndKnown && p.Missing.Len() == 0 }

// Damage is a problem of a file or directory.
type Damage struct{ Path, Problem string }

// note records damage, and returns any other error.
func (p *Partition) note(err error) error {
	corrupt, ok := errors.AsType[*vfs.CorruptError](err)
	if !ok {
		return err
	}
	p.JournalMissing = p.JournalMissing || errors.Is(err, failover.ErrSideMissing)
	if !slices.ContainsFunc(p.Damage, func(d Damage) bool { return d.Path == corrupt.Path }) {
		p.Damage = append(p.Damage, Damage{Path: corrupt.Path, Problem: corrupt.Err.Error()})
	}
	return nil
}

// lose adds a range to Unreadable. The ranges must ascend.
func (p *Partition) lose(r Range) {
	n := len(p.Unreadable)
	switch {
	case r.Len() == 0:
	case n > 0 && p.Unreadable[n-1].Last+1 == r.First:
		p.Unreadable[n-1].Last = r.Last
	default:
		p.Unreadable = append(p.Unreadable, r)
	}
}

// A Range is the entries from First to Last. The zero value is empty.
type Range struct{ First, Last uint64 }

// after returns the entries that follow one, up to last.
func after(entry, last uint64) Range {
	if last <= entry {
		return Range{}
	}
	return Range{First: entry + 1, Last: last}
}

// Len returns the number of entries.
func (r Range) Len() uint64 {
	if r == (Range{}) {
		return 0
	}
	return r.Last - r.First + 1
}

func (r Range) String() string {
	switch r.Len() {
	case 0:
		return "no entries"
	case 1:
		return fmt.Sprintf("entry %d", r.First)
	}
	return fmt.Sprintf("entries %d to %d", r.First, r.Last)
}
