// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package baddisk

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/chance"
)

// A Kind is one of DiskFaults on some disks.
type Kind struct {
	Fault      Fault
	Disks      []Disk
	Everywhere bool // on all servers instead of one
}

func (k Kind) String() string {
	if k.Everywhere {
		return fmt.Sprintf("%s on %v of all servers", k.Fault, k.Disks)
	}
	return fmt.Sprintf("%s on %v", k.Fault, k.Disks)
}

// AllSlow is the fault under which no server is a better leader than another.
var AllSlow = Kind{Slow, Disks, true}.String()

// Kinds puts every fault on each disk of a server and on both. A fault that leaves a server working also affects all
// servers at once.
func Kinds() (all []Kind) {
	for _, f := range DiskFaults {
		if f == IgnoredFlushes { // among other faults, it may lose writes
			continue
		}
		for _, disks := range [][]Disk{{Data}, {Side}, Disks} {
			k := Kind{Fault: f, Disks: disks}
			all = append(all, k)
			if k.Effect() != Disables && disks[0] == Data {
				k.Everywhere = true
				all = append(all, k)
			}
		}
	}
	return all
}

// Effect returns what the fault does to its server.
func (k Kind) Effect() Effect {
	switch {
	case k.Fault.Delays():
		return Slows
	case k.Fault == Stall && !slices.Contains(k.Disks, Side):
		return Stalls
	}
	return Disables
}

// Weight favors the faults for which the judge has rules of their own.
func (k Kind) Weight() int {
	switch {
	case k.String() == AllSlow:
		return 8
	case k.Fault == Stall:
		return 4
	}
	return 1
}

// DrawFlushTime draws how long a slow disk takes for a flush.
func DrawFlushTime(rnd *rand.Rand) time.Duration {
	return time.Duration(chance.Pick(rnd, 50, 120, 200, 250, 400, 1000)) * time.Millisecond
}

// Effect classifies how a fault affects a server.
type Effect int

const (
	// Disables may keep the server from working.
	Disables Effect = iota
	// Slows only delays flushes. The server must keep working.
	Slows
	// Stalls hangs the writes to the data disk. A server with a side disk must keep working.
	Stalls
)

// ArmTime is the time that a server is allowed, after a start or a fault, to become able to fail over.
const ArmTime = 20 * time.Second

// Calls selects the calls that a Stall, Pauses or a WriteError affects.
type Calls string

const (
	// Writes are all calls that change the disk. They hang before they take effect.
	Writes Calls = ""
	// Syncs hang after they have taken effect. If they fail, their data is lost, although it stays readable.
	Syncs Calls = "syncs"
	// Reads hang as if nothing were cached.
	Reads Calls = "reads"
	// Snapshots are the reads and writes of raft's snapshots. They are the only calls of a server whose log is idle.
	Snapshots Calls = "snapshots"
)

// An Impairment is a fault with all that the list leaves open. The tags are its options in a schedule.
type Impairment struct {
	Fault  Fault         `key:"fault"`
	Calls  Calls         `key:"calls"`
	Flush  time.Duration `key:"flush"`  // replaces SlowFlush
	Period time.Duration `key:"period"` // a Slow disk alternates between slow and healthy at this interval
	Errors int           `key:"errors"` // how many calls fail; 0 for all
}

// Delay returns the longest time that a fault which Delays adds to a flush.
func (i Impairment) Delay() time.Duration {
	if i.Fault == Pauses {
		return PauseTime
	}
	return cmp.Or(i.Flush, SlowFlush)
}
