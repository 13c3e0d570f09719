// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// side is a directory that logs fail over to, and what is known of its disk.
type side struct {
	path  string
	disk  *failover.Side
	size  atomic.Pointer[diskSize]
	mount atomic.Pointer[mountinfo.Mount] // as the watch saw it last: another disk may come in its place
}

// sidePath is the directory that the i-th store's log fails over to, "" for
// none: the side disk, or, among stores, the next store in the ring, which is
// CockroachDB's rule.
func (c *Options) sidePath(i int) string {
	switch c.Failover.Mode {
	case options.SideDisk:
		return c.Failover.Path
	case options.AmongStores:
		return c.Stores[(i+1)%len(c.Stores)].Path
	}
	return ""
}

// previousSides are the directories that the i-th store's log may have been
// failing over to: what was named, and every other store, so that among-stores
// can be left without naming them.
func (c *Options) previousSides(i int) []string {
	prev := slices.Clone(c.Failover.PrevPaths)
	for j, s := range c.Stores {
		if j != i {
			prev = append(prev, s.Path)
		}
	}
	return prev
}

// sideTime is how long a side's disk may take to answer at start.
const sideTime = 5 * time.Second

// OpenSides opens every directory that a log fails over to, once. One that
// cannot be opened stops nobody: its logs run without failover until it is
// well, unless they left something there, which opening them finds out.
func (set *Set) OpenSides(ctx context.Context, clock *Deadline) {
	ctx, cancel := clock.Context(ctx)
	defer cancel()
	set.sides = make(map[string]*side)
	for i, st := range set.stores {
		path := set.cfg.sidePath(i)
		if path == "" {
			continue
		}
		s := set.sides[path]
		if s == nil {
			s = set.openSide(ctx, path)
			set.sides[path] = s
		}
		if m := s.mount.Load(); m.Point != "" && m.MajMin() == st.majMin() {
			set.log.Warn("the side is on the same device as the store: it will hang with it. Put it on a disk of its own",
				"store", st.cfg.Path, "side", path, "device", st.mount.Device())
		}
	}
}

func (set *Set) openSide(ctx context.Context, path string) *side {
	s := &side{path: path}
	s.size.Store(&diskSize{})
	mount, _ := mountinfo.MountOf(path) // OpenSide says so of a path that is not there
	s.mount.Store(&mount)
	ctx, cancel := context.WithTimeout(ctx, sideTime)
	defer cancel()
	fs := set.cfg.Disks.FS(path)
	disk, err := failover.OpenSide(ctx, fs, path)
	if err != nil {
		set.log.Error("the side cannot be used: logs run without failover until it can", "side", path, "error", err)
		disk = failover.AwaitSide(fs, path)
	}
	s.disk = disk
	return s
}

// where is a store's device for a message.
func (s *openStore) where() string {
	if s.mount.Point == "" {
		return "device unknown"
	}
	return s.mount.Device() + " on " + s.mount.Point
}
