// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// The roles of a cell, and the labels of its faults.
const (
	victim, peer, witness  = "victim", "peer", "witness"
	faultLabel, stallLabel = "fault", "stall"
)

const (
	// cellScrub replaces the default of a day, which only delays the discovery of damage.
	cellScrub = 4 * time.Second
	// lateReturn is how long after the others the witness starts. They could elect a leader meanwhile.
	lateReturn = 3 * time.Second
	// beyondOutage is long enough for an outage to break rule 2.
	beyondOutage = baddisk.OutageLimit + time.Second
	// peerMarker is the entry that is damaged in the peer's log.
	peerMarker = "another-entry"
)

type cellScript struct {
	script
	baddisk.Cell
}

// Cell returns the schedule of one fault in one place and one situation.
func Cell(cell baddisk.Cell) schedule.Schedule {
	c := &cellScript{Cell: cell}
	c.Cluster = schedule.Cluster{Servers: 3, Side: c.Mode != options.Disabled, TwoStores: c.Mode == options.AmongStores, Backend: c.Backend, TrailingLogs: 2}
	if c.Fault.Damages() || c.PeerDamaged {
		c.Cluster.Scrub = cellScrub
	} else {
		c.Cluster.NoSettings = true
	}
	if c.Role == baddisk.Leader {
		c.do(schedule.Cast, victim, peer, witness)
	} else {
		c.do(schedule.Cast, witness, peer, victim)
	}
	c.fillFiles()
	c.beginFailover()
	if !c.Fault.Damages() {
		c.impair(faultLabel, c.Fault, c.Disk)
	}
	if c.PowerCut {
		c.cutPower()
	} else {
		c.damageFiles()
		if c.PeerReturns {
			c.wait(beyondMaxSync)
		}
		if c.PeerBehind || c.PeerReturns {
			c.do(schedule.Start, peer)
		}
		c.wait(beyondOutage)
		c.endFailover()
	}
	c.do(schedule.AwaitNamed)
	c.wait(c.faultTime())
	if c.NeedsOperator() {
		c.do(schedule.RestoreFiles, victim)
	}
	return c.Schedule
}

// fillFiles leaves acknowledged keys in a snapshot, and others only in the log.
func (c *cellScript) fillFiles() {
	c.mark("entry-in-a-snapshot")
	if c.PeerBehind {
		c.do(schedule.Stop, peer)
	}
	c.do(schedule.Snapshot)
	if c.PeerDown && !c.PeerBehind {
		c.do(schedule.Stop, peer)
	}
	if c.File == baddisk.ClosedSegment {
		c.add(event{Verb: schedule.Put, Text: c.File.Marker, Bytes: 1080 << 10}) // segments have 1 MiB
	}
	c.mark(peerMarker)
	c.mark(baddisk.LogOf(c.Backend).Marker)
	c.wait(time.Second) // for the files that are written in the background
}

// mark writes an entry that shares no block with the next mark.
func (c *cellScript) mark(text string) {
	c.add(event{Verb: schedule.Put, Text: text, Bytes: baddisk.BlockSize})
}

func (c *cellScript) impair(label string, fault baddisk.Fault, disk baddisk.Disk) {
	e := diskFault(victim, fault, disk)
	e.Label = label
	e.MustAffect = true
	c.add(e)
}

func (c *cellScript) beginFailover() {
	if c.Failover {
		c.impair(stallLabel, baddisk.Stall, baddisk.Data)
		c.wait(500 * time.Millisecond)
		c.mark(baddisk.Journal.Marker)
		c.wait(500 * time.Millisecond)
	}
}

func (c *cellScript) endFailover() {
	if c.Failover {
		c.end(stallLabel)
	}
}

func (c *cellScript) damageFiles() {
	if c.Fault.Damages() {
		marker := c.File.Marker
		if c.File == baddisk.Journal && !c.Failover {
			marker = "" // it has only a header
		}
		c.damage(victim, c.Fault, c.File, marker)
	}
	if c.PeerDamaged {
		c.damage(peer, baddisk.FlippedBit, baddisk.LogOf(c.Backend), peerMarker)
	}
}

func (c *cellScript) damage(server string, fault baddisk.Fault, file baddisk.File, marker string) {
	e := event{Verb: schedule.Damage, On: names{server}, File: file.Name, Text: marker, Seed: c.Seed()}
	e.Fault = fault
	c.add(e)
}

// cutPower gives the victim and the peer the chance to elect a leader that lacks acknowledged writes.
func (c *cellScript) cutPower() {
	if !c.Fault.Damages() {
		c.wait(beyondOutage)
	}
	c.do(schedule.PowerCut, schedule.Servers)
	c.endFailover()
	c.damageFiles()
	c.do(schedule.Preload, witness) // writes may be lost unless it returns within baddisk.VoterWait
	c.do(schedule.Start, victim, peer)
	c.wait(lateReturn)
	c.do(schedule.Start, witness)
}

// faultTime is how long the fault goes on after it has been noticed. An outage must not end merely because the fault does.
func (c *cellScript) faultTime() time.Duration {
	switch {
	case c.Fault.Blocks() && c.Disk == baddisk.Data && !c.PowerCut && !c.Failover && !c.PeerReturns:
		return beyondMaxSync
	case c.Fault.Damages() && (!c.PeerDown || c.PeerBehind || c.PowerCut) && !c.NeedsOperator(): // all are up, and damage does not end
		return 0
	case c.PowerCut:
		return baddisk.VoterWait + beyondOutage
	}
	return 2 * baddisk.OutageLimit
}
