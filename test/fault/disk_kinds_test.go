// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// A diskKind is one of baddisk.DiskFaults on some disks.
type diskKind struct {
	fault      baddisk.Fault
	disks      []baddisk.Disk
	everywhere bool // on all servers instead of one
}

func (k diskKind) String() string {
	if k.everywhere {
		return fmt.Sprintf("%s on %v of all servers", k.fault, k.disks)
	}
	return fmt.Sprintf("%s on %v", k.fault, k.disks)
}

// allSlow is the fault under which no server is a better leader than another.
var allSlow = diskKind{baddisk.Slow, baddisk.Disks, true}.String()

// diskKinds puts every fault on each disk of a server and on both. A fault that leaves a server working also affects all
// servers at once.
func diskKinds() (all []diskKind) {
	for _, f := range baddisk.DiskFaults {
		if f == baddisk.IgnoredFlushes { // among other faults, it may lose writes: see TestLostSyncsAreFound
			continue
		}
		for _, disks := range [][]baddisk.Disk{{baddisk.Data}, {baddisk.Side}, baddisk.Disks} {
			k := diskKind{fault: f, disks: disks}
			all = append(all, k)
			if k.effect() != disables && disks[0] == baddisk.Data {
				k.everywhere = true
				all = append(all, k)
			}
		}
	}
	return all
}

func (k diskKind) effect() effect {
	switch {
	case k.fault.Delays():
		return slows
	case k.fault == baddisk.Stall && !slices.Contains(k.disks, baddisk.Side):
		return stalls
	}
	return disables
}

// weight favors the faults for which the judge has rules of their own.
func (k diskKind) weight() int {
	switch {
	case k.String() == allSlow:
		return 8
	case k.fault == baddisk.Stall:
		return 4
	}
	return 1
}

// diskKinds returns the disk faults with one of the given effects, in virtual time.
func (w *world) diskKinds(effects ...effect) (kinds []kind) {
	for _, k := range diskKinds() {
		if !slices.Contains(effects, k.effect()) {
			continue
		}
		kinds = append(kinds, kind{k.String(), k.weight(), func(rnd *rand.Rand, a, _ string) func() func() {
			how := drawImpairment(rnd, k)
			return func() func() { return w.impair(w.byName[a], how) }
		}})
	}
	return kinds
}

// An impairment is a diskKind with all that the list leaves open.
type impairment struct {
	kind   diskKind
	at     vfstest.Moment // when a stalled write takes effect
	flush  time.Duration  // the longest delay
	period time.Duration  // see slowness
	errors int            // how many writes and syncs fail; 0 for all
	lost   bool           // a failed sync loses its data
}

func drawImpairment(rnd *rand.Rand, k diskKind) impairment {
	how := impairment{kind: k, at: moment(rnd), errors: rnd.IntN(4), lost: oneIn(rnd, 2), flush: baddisk.PauseTime}
	if k.fault == baddisk.Slow {
		how.flush = drawFlushTime(rnd)
	}
	if k.String() != allSlow && oneIn(rnd, 2) {
		how.period = pick(rnd, 300*time.Millisecond, 2*time.Second, 7*time.Second)
	}
	return how
}

// drawFlushTime draws how long a slow disk takes for a flush.
func drawFlushTime(rnd *rand.Rand) time.Duration {
	return time.Duration(pick(rnd, 50, 120, 200, 250, 400, 1000)) * time.Millisecond
}

func (w *world) impair(one *server, how impairment) (end func()) {
	servers := []*server{one}
	if how.kind.everywhere {
		servers = w.members()
	}
	end = onEach(servers, func(s *server) func() {
		return s.addCondition(how.kind.effect(), func(ds *disks) func() {
			return onEach(how.kind.disks, func(d baddisk.Disk) func() { return how.begin(s, ds, d) })
		})
	})
	if !how.kind.fault.Delays() {
		return end
	}
	w.note("flushes take up to %v (period %v)", how.flush, how.period)
	return both(w.expectFlushes(how.flush), end)
}

func (how impairment) begin(s *server, ds *disks, d baddisk.Disk) (end func()) {
	dir := s.dataDir()
	if d == baddisk.Side {
		dir = s.sideDir()
	}
	stall := func() func() { return ds.hang(dir, how.at) }
	switch how.kind.fault {
	case baddisk.Stall:
		return stall()
	case baddisk.Pauses:
		return baddisk.Pause(context.Background(), stall)
	case baddisk.Slow:
		shift := how.period * time.Duration(s.index) / 2
		return ds.slowFlushes(slowness{dir: dir, flush: how.flush, period: how.period, began: time.Now().Add(-shift)})
	case baddisk.NearlyFull:
		return ds.limitSpace(shortage{dir, baddisk.NearlyFullBytes})
	case baddisk.Full:
		return both(ds.limitSpace(shortage{dir, 0}), ds.fail(full(dir)...))
	case baddisk.WriteError:
		return ds.fail(broken(dir, how.errors, how.lost)...)
	case baddisk.ReadOnly:
		changes := vfstest.Match{Kind: vfstest.Changes | vfstest.OpenReadWrite, Under: dir}
		return ds.fail(vfstest.Fault{Match: changes, Err: syscall.EROFS})
	default:
		panic("the disks in memory lack the fault " + how.kind.fault)
	}
}

// hungReadKinds are stalls of a data disk of which nothing is cached.
func (w *world) hungReadKinds() []kind {
	return []kind{
		{"reads hang", 1, func(_ *rand.Rand, a, _ string) func() func() {
			return w.onDisk(a, func(s *server, ds *disks) func() { return ds.hangReads(s.dataDir()) })
		}},
		{"reads and writes hang", 2, func(rnd *rand.Rand, a, _ string) func() func() {
			at := moment(rnd)
			return w.onDisk(a, func(s *server, ds *disks) func() { return both(ds.hangReads(s.dataDir()), ds.hang(s.dataDir(), at)) })
		}},
	}
}
