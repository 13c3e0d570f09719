// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// A Role is the victim's part in the default partition when the situation begins.
type Role string

// The roles.
const (
	Leader   Role = "leader"
	Follower Role = "follower"
)

// A Cell is one fault in one place and one situation.
type Cell struct {
	Fault Fault
	Disk  Disk
	File  File // zero for a fault of the whole disk
	Situation
	Role    Role
	Backend string
	Mode    string // of failover
}

func (c Cell) values() []string {
	return []string{string(c.Fault), cmp.Or(c.File.Name, string(c.Disk)+"-disk"), c.Name, string(c.Role), c.Backend, c.Mode}
}

// String returns FAULT/PLACE/SITUATION/ROLE/BACKEND/MODE, so that -run can select by each part.
func (c Cell) String() string { return strings.Join(c.values(), "/") }

// Seed varies what the lists leave open, such as the offset of a flipped bit.
func (c Cell) Seed() uint64 { return uint64(crc32.ChecksumIEEE([]byte(c.String()))) }

// Cells returns every meaningful combination.
func Cells() []Cell {
	onDisks := cross([]Cell{{}}, DiskFaults, func(c *Cell, f Fault) { c.Fault = f })
	onDisks = cross(onDisks, Disks, func(c *Cell, d Disk) { c.Disk = d })
	inFiles := cross([]Cell{{}}, FileFaults, func(c *Cell, f Fault) { c.Fault = f })
	inFiles = cross(inFiles, Files, func(c *Cell, f File) {
		c.File = f
		c.Disk = f.Disk
	})
	all := cross(slices.Concat(onDisks, inFiles), Situations, func(c *Cell, s Situation) { c.Situation = s })
	all = cross(all, []Role{Leader, Follower}, func(c *Cell, r Role) { c.Role = r })
	all = cross(all, []string{WAL, BoltDB}, func(c *Cell, b string) { c.Backend = b })
	all = cross(all, []string{options.SideDisk, options.AmongStores, options.Disabled}, func(c *Cell, m string) { c.Mode = m })
	return slices.DeleteFunc(all, func(c Cell) bool { return !c.Meaningful() || c.redundant() })
}

func cross[T any](cells []Cell, values []T, set func(*Cell, T)) (crossed []Cell) {
	for _, c := range cells {
		for _, v := range values {
			set(&c, v)
			crossed = append(crossed, c)
		}
	}
	return crossed
}

// Meaningful reports whether the fault can have an effect.
func (c Cell) Meaningful() bool {
	idle := c.Disk == Side && c.Mode == options.SideDisk && !c.Failover
	stalled := c.Disk == Data && c.Failover
	switch {
	case c.Mode == options.Disabled && (c.Disk == Side || c.Failover || c.Fault.Delays()): // a delay matters if a log can avoid it
		return false
	case c.Fault == ZeroedBlock:
		return false
	case c.Fault.Damages():
		return c.File.Backend == "" || c.File.Backend == c.Backend
	case stalled && (c.Fault == Stall || c.PowerCut): // the situation's stall hides the fault
		return false
	case c.Fault == IgnoredFlushes:
		return c.PowerCut && !idle
	case c.Fault.Delays():
		return !idle
	}
	return true
}

// redundant halves the cells of the files that no backend reads. Each still has every pair of a role, a backend and a mode.
// Without failover, it keeps only the faults of the whole disk, because damage does not depend on a side disk. A peer that
// returns late meets something new only if the fault blocks a log.
func (c Cell) redundant() bool {
	if c.PeerReturns {
		return !c.Fault.Blocks()
	}
	if c.Mode == options.Disabled {
		return c.Fault.Damages() || c.PeerDamaged
	}
	if !c.Fault.Damages() || c.File.Backend != "" || c.File.Entries {
		return false
	}
	even := (c.Role == Leader) == (c.Mode == options.SideDisk)
	return even != (c.Backend == WAL)
}

// Cover returns few cells that have every value, every fault in every situation, and every pair of a value with a role, a
// backend and a mode. The result depends only on cells.
func Cover(cells []Cell) (chosen []Cell) {
	cells = slices.Clone(cells)
	slices.SortStableFunc(cells, func(a, b Cell) int { return cmp.Compare(a.Seed(), b.Seed()) }) // no value wins all ties
	missing := make([][]pair, len(cells))
	for i, c := range cells {
		missing[i] = c.pairs()
	}
	for {
		best := 0
		for i := range missing {
			if len(missing[i]) > len(missing[best]) {
				best = i
			}
		}
		covered := slices.Clone(missing[best])
		if len(covered) == 0 {
			return chosen
		}
		chosen = append(chosen, cells[best])
		for i := range missing {
			missing[i] = slices.DeleteFunc(missing[i], func(p pair) bool { return slices.Contains(covered, p) })
		}
	}
}

type pair [2]string

func (c Cell) pairs() []pair {
	const firstBinary = 3 // the role
	values := c.values()
	all := []pair{{string(c.Fault), c.Name}}
	for i := firstBinary; i < len(values); i++ {
		for _, earlier := range values[:i] {
			all = append(all, pair{earlier, values[i]})
		}
	}
	return all
}
