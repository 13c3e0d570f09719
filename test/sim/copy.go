// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// startCopy starts a spare machine with the disks and the configuration of another, except for its own address.
func (w *world) startCopy(original, spare *machine) (end func()) {
	if !w.isSpare(spare) {
		return func() {}
	}
	taken, _ := original.durableAsOf()
	w.noteForgetting(original, taken)
	original.copied.Store(true)
	spare.original.Store(original)
	spare.recoveries.Store(original.recoveries.Load())
	spare.reload(serverList(append(without(w.members(), original), spare)))
	spare.withFiles(func() (err error) {
		for _, d := range baddisk.Disks {
			err = errors.Join(err, spare.disk(d).CopyFrom(original.disk(d)))
		}
		for _, p := range w.config.Partitions() {
			path := filepath.Join(spare.raftDir(p), "failover.json")
			err = errors.Join(err, spare.disks.Of(path).Bypass(func() error { return moveSideDisks(path, original.dir, spare.dir) }))
		}
		return err
	})
	spare.addDownFaults(-1)
	return func() {
		w.noteForgetting(original, taken) // it lacks what the copy has acknowledged
		w.stopAndWait(spare, (*machine).crash)
		spare.original.Store(nil)
	}
}

// moveSideDisks rewrites the paths in a log's record of its side disks. A real copy has its disks at the same paths as the
// original, but all simulated machines share one file system. A missing or damaged record stays as it is.
func moveSideDisks(path, from, to string) error {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	checksum := func(record []byte) []byte {
		return fmt.Append(nil, crc32.Checksum(record, crc32.MakeTable(crc32.Castagnoli)))
	}
	var file map[string]json.RawMessage
	intact := json.Unmarshal(b, &file) == nil && bytes.Equal(file["crc32c"], checksum(file["record"]))
	if !intact {
		return nil
	}
	file["record"] = bytes.ReplaceAll(file["record"], []byte(from), []byte(to))
	file["crc32c"] = checksum(file["record"])
	b, err = json.Marshal(file)
	if err != nil {
		return err
	}
	return os.WriteFile(path, b, 0o600)
}

// copies returns the machines that have a copy of another's disks.
func (w *world) copies() []*machine {
	return slices.DeleteFunc(slices.Clone(w.all), func(s *machine) bool { return s.original.Load() == nil })
}

// observersOf returns the other servers that have been healthy, and connected to both a copy and its original, since t.
func (w *world) observersOf(copied *machine, t time.Time) []*machine {
	original := copied.identity()
	return slices.DeleteFunc(without(w.healthySince(t), original), func(s *machine) bool {
		return !w.connectedSince([]*machine{s, copied}, t) || !w.connectedSince([]*machine{s, original}, t)
	})
}

// hasUnseenTwins reports whether a copy and its original both take part in the cluster, and no server reaches both. Each can
// then be part of a majority.
func (w *world) hasUnseenTwins() bool {
	reachesOthers := func(s *machine) bool {
		return !s.stopped() && slices.ContainsFunc(without(w.members(), s.identity()), func(o *machine) bool {
			return w.connectedSince([]*machine{s, o}, time.Now())
		})
	}
	return slices.ContainsFunc(w.copies(), func(s *machine) bool {
		return reachesOthers(s) && reachesOthers(s.identity()) && len(w.observersOf(s, time.Now())) == 0
	})
}
