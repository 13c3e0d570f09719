// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stores

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
)

// side is a directory that logs fail over to, and the last known state of its disk.
type side struct {
	path  string
	disk  *failover.Side
	size  atomic.Pointer[space.Size]
	mount atomic.Pointer[mountinfo.Mount] // as last polled: the disk may be replaced
}

// sidePath returns the directory that the i-th store's log fails over to, or "". Among stores it is the next store in the
// ring, as in CockroachDB.
func (c *Options) sidePath(i int) string {
	switch c.Failover.Mode {
	case options.SideDisk:
		return c.Failover.Path
	case options.AmongStores:
		return c.Stores[(i+1)%len(c.Stores)].Path
	}
	return ""
}

// previousSides returns the directories that the i-th store's log may have failed over to: PrevPaths and every other store,
// so that among-stores can be turned off without listing them.
func (c *Options) previousSides(i int) []string {
	prev := slices.Clone(c.Failover.PrevPaths)
	for j, s := range c.Stores {
		if j != i {
			prev = append(prev, s.Path)
		}
	}
	return prev
}

// sideOpenTimeout is how long a side disk may take to respond at the start.
const sideOpenTimeout = 5 * time.Second

// OpenSides opens each directory that a log fails over to. A failure does not stop the node: the logs run without failover
// until the disk is healthy. If a log left entries there, OpenLog detects it.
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
			set.log.Warn("the side directory is on the same device as the store and will stall with it. Move it to a separate disk",
				"store", st.cfg.Path, "side", path, "device", st.mount.Device())
		}
	}
}

func (set *Set) openSide(ctx context.Context, path string) *side {
	s := &side{path: path}
	s.size.Store(&space.Size{})
	mount, _ := mountinfo.MountOf(path) // OpenSide reports a missing path
	s.mount.Store(&mount)
	clock := NewDeadline(sideOpenTimeout)
	defer clock.Stop()
	ctx, cancel := clock.Context(ctx)
	defer cancel()
	fs := set.cfg.Disks.FS(path)
	disk, err := failover.OpenSide(ctx, fs, path)
	if err != nil {
		set.log.Error("the side disk is unavailable: logs run without failover until it recovers", "side", path, "error", err)
		disk = failover.AwaitSide(fs, path)
	}
	s.disk = disk
	return s
}
