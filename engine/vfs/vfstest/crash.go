// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfstest

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// sector is the size in bytes of the unit that a power failure never tears.
const sector = 512

// A Policy determines which unsynced changes survive a power failure.
type Policy struct {
	name string
	rnd  func() *rand.Rand // if nil, keep applies to all changes
	keep bool
}

// String names the policy, for messages.
func (p Policy) String() string { return p.name }

// LoseAll keeps only synced changes.
func LoseAll() Policy { return Policy{name: "lose all"} }

// KeepAll keeps all changes.
func KeepAll() Policy { return Policy{name: "keep all", keep: true} }

// Tear keeps a random part of the unsynced changes. A file keeps none of them, all of them, a prefix of them, or a
// separate prefix for each sector. A directory keeps a prefix of the changes to each name. The same seed gives the same
// result for the same disk.
func Tear(seed uint64) Policy {
	return Policy{name: fmt.Sprintf("tear %d", seed), rnd: func() *rand.Rand { return rand.New(rand.NewPCG(seed, 1)) }}
}

// CrashClone returns the disk as a restart would find it after a power failure at this moment. The original stays
// usable and shares nothing with the clone. The clone has no locks or open files.
func (m *Mem) CrashClone(p Policy) *Mem {
	var rnd *rand.Rand
	if p.rnd != nil {
		rnd = p.rnd()
	}
	return m.clone(func(d *dir) map[string]*inode {
		switch {
		case rnd != nil:
			return d.tear(rnd)
		case p.keep:
			return maps.Clone(d.now)
		}
		return maps.Clone(d.durable)
	}, func(n *inode) *inode {
		var left []byte
		switch {
		case rnd != nil:
			left = n.tear(rnd)
		case p.keep:
			left = n.keep(len(n.changes))
		default:
			left = bytes.Clone(n.durable)
		}
		return &inode{now: left, durable: bytes.Clone(left)}
	})
}

// KillClone returns the disk as a restart would find it if only the process died now: all written data is visible, and
// unsynced data is still not durable. The clone has no locks. To simulate a dying process that still holds one, take it
// in the clone.
func (m *Mem) KillClone() *Mem {
	nodes := map[*inode]*inode{}
	copyNode := func(n *inode) *inode {
		if nodes[n] == nil {
			nodes[n] = &inode{now: bytes.Clone(n.now), durable: bytes.Clone(n.durable), changes: slices.Clone(n.changes)}
		}
		return nodes[n]
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	to := NewMem()
	for path, d := range m.dirs {
		c := &dir{now: map[string]*inode{}, durable: map[string]*inode{}}
		for name, n := range d.now {
			c.now[name] = copyNode(n)
		}
		for name, n := range d.durable {
			c.durable[name] = copyNode(n)
		}
		for _, e := range d.changes {
			if e.node != nil {
				e.node = copyNode(e.node)
			}
			c.changes = append(c.changes, e)
		}
		to.dirs[path] = c
	}
	return to
}

// clone copies the disk, visiting files in name order for determinism.
func (m *Mem) clone(entries func(*dir) map[string]*inode, content func(*inode) *inode) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	to := NewMem()
	for _, path := range slices.Sorted(maps.Keys(m.dirs)) {
		left := entries(m.dirs[path])
		for _, name := range slices.Sorted(maps.Keys(left)) {
			left[name] = content(left[name]) // a file has one name
		}
		to.dirs[path] = &dir{now: left, durable: maps.Clone(left)}
	}
	return to
}

// tear randomly selects the directory changes that survive. Changes that are connected by a name survive in order, and
// others are independent.
func (d *dir) tear(rnd *rand.Rand) map[string]*inode {
	group := map[string]string{} // union-find over names
	var find func(string) string
	find = func(name string) string {
		if up, ok := group[name]; ok && up != name {
			group[name] = find(up)
			return group[name]
		}
		return name
	}
	for _, c := range d.changes {
		if c.drop != "" && c.put != "" {
			group[find(c.drop)] = find(c.put)
		}
	}
	var groups []string
	count := map[string]int{}
	for _, c := range d.changes {
		g := find(c.name())
		if count[g] == 0 {
			groups = append(groups, g)
		}
		count[g]++
	}
	keep := map[string]int{}
	for _, g := range groups {
		keep[g] = rnd.IntN(count[g] + 1)
	}
	left := maps.Clone(d.durable)
	for _, c := range d.changes {
		if g := find(c.name()); keep[g] > 0 {
			keep[g]--
			c.apply(left)
		}
	}
	return left
}

func (c entryChange) name() string {
	if c.put != "" {
		return c.put
	}
	return c.drop
}

// keep returns the content with the first n changes.
func (n *inode) keep(changes int) []byte {
	left := bytes.Clone(n.durable)
	for _, c := range n.changes[:changes] {
		left = c.apply(left)
	}
	return left
}

func (n *inode) tear(rnd *rand.Rand) []byte {
	all := len(n.changes)
	switch rnd.IntN(4) {
	case 0:
		return n.keep(0)
	case 1:
		return n.keep(all)
	case 2:
		return n.keep(rnd.IntN(all + 1))
	}
	// The length and each sector get their own random prefix of the changes.
	length := len(n.keep(rnd.IntN(all + 1)))
	left := bytes.Clone(n.durable)
	last := map[int64]int{} // sector → number of changes that survive
	for i, c := range n.changes {
		if c.cut { // the length is chosen above; any truncated sector may read as zeros
			c.data = make([]byte, max(0, int64(len(left))-c.off))
		}
		left = grow(left, c.end())
		for at := c.off; at < c.end(); {
			s := at / sector
			end := min((s+1)*sector, c.end())
			if _, drawn := last[s]; !drawn {
				last[s] = rnd.IntN(all + 1)
			}
			if i < last[s] {
				copy(left[at:end], c.data[at-c.off:end-c.off])
			}
			at = end
		}
	}
	return left[:min(length, len(left))]
}

// DropCache simulates vfs.DropCache for the files under a directory. Unsynced writes stay visible, but data that a
// failed sync lost disappears.
func (m *Mem) DropCache(under string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for path, d := range m.dirs {
		if !(Match{Under: under}).matchesPath(path) {
			continue
		}
		for _, n := range d.now {
			n.now = n.keep(len(n.changes))
		}
	}
}

// A Point is a moment at which the power is cut.
type Point struct {
	// Step is the number of changes before the point. Op is the next change; its Kind is 0 at the end of the run.
	Step   int
	Op     Op
	Policy Policy
}

// String describes the point, for messages.
func (p Point) String() string {
	if p.Op.Kind == 0 {
		return fmt.Sprintf("power cut at the end, %v", p.Policy)
	}
	return fmt.Sprintf("power cut at step %d before %v, %v", p.Step, p.Op, p.Policy)
}

// CrashPoints calls run on mem, and simulates a power failure before each change and at the end. For each such point it
// calls check with the resulting disk: once with LoseAll, once with KeepAll, and tears times with Tear.
//
// check runs in the goroutine that is about to make the change, and no other change starts meanwhile. It can therefore
// read variables in which run records what has been acknowledged. Goroutines that run starts must exit before it
// returns. CrashPoints returns the error of run.
func CrashPoints(mem *Mem, tears int, run func(vfs.FS) error, check func(Point, *Mem)) error {
	step := 0
	at := func(n int, op Op) {
		step = n + 1
		policies := []Policy{LoseAll(), KeepAll()}
		for seed := range tears {
			policies = append(policies, Tear(uint64(n*tears+seed)))
		}
		for _, p := range policies {
			check(Point{Step: n, Op: op, Policy: p}, mem.CrashClone(p))
		}
	}
	faults := NewFaults(mem)
	faults.OnChange(at)
	err := run(faults)
	faults.OnChange(nil)
	at(step, Op{})
	return err
}
