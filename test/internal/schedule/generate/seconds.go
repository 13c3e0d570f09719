// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A Second is a kind of event that meets a bad disk.
type Second string

// RollingRestart is an upgrade on real processes.
const RollingRestart Second = "rolling-restart"

const behindLabel = "behind"

var seconds = map[Second]struct {
	servers                []int // the sizes of cluster in which it can occur; five servers leave no spare machine
	prepare, begin, finish func(*pairScript)
	needsVote              bool // the victim keeps running, and every majority includes it
	victimLeads            bool // otherwise the name of the pair decides who leads
}{
	"peer-fails":            {servers: []int{2, 3, 5}, begin: (*pairScript).killPeers, needsVote: true},
	"peer-returns":          {servers: []int{3, 5}, prepare: (*pairScript).killPeers, begin: (*pairScript).startPeers, victimLeads: true},
	"peer-returns-behind":   {servers: []int{3, 5}, prepare: (*pairScript).outrunPeers, begin: (*pairScript).startPeers, victimLeads: true},
	"peer-returns-unseen":   {servers: []int{3, 5}, prepare: (*pairScript).hidePeers, begin: (*pairScript).startPeers, victimLeads: true},
	"witness-returns-late":  {servers: []int{3, 5}, prepare: (*pairScript).killPeers, begin: (*pairScript).returnLate},
	"peer-needs-snapshot":   {servers: []int{3, 5}, prepare: leaveBehind(peer), begin: (*pairScript).reconnect},
	"victim-needs-snapshot": {servers: []int{3, 5}, prepare: leaveBehind(victim), begin: (*pairScript).reconnect},
	"partition":             {servers: []int{2, 3, 5}, begin: (*pairScript).cutOffPeers, needsVote: true},
	"power-cut":             {servers: []int{1, 2, 3, 5}, begin: (*pairScript).cutAllPower},
	"copy":                  {servers: []int{2, 3}, begin: (*pairScript).copyPeer},
	"addition":              {servers: []int{1, 2, 3}, begin: (*pairScript).addSpare},
	"removal":               {servers: []int{3, 5}, begin: (*pairScript).removePeer, finish: (*pairScript).allowRepair},
	RollingRestart:          {servers: []int{1, 2, 3, 5}, begin: (*pairScript).restartInTurn},
}

func (s *pairScript) spare() string { return schedule.ServerNames[s.Servers] }

func (s *pairScript) killPeers() { s.do(schedule.Kill, s.peers...) }

func (s *pairScript) startPeers() { s.do(schedule.Start, s.peers...) }

// outrunPeers makes the peers need a snapshot when they return.
func (s *pairScript) outrunPeers() {
	s.killPeers()
	s.wait(beyondOutage)
	s.do(schedule.Snapshot)
}

// hidePeers lets the peers reach only the witnesses when they return.
func (s *pairScript) hidePeers() {
	s.killPeers()
	s.add(event{Verb: schedule.Cut, On: s.peers, To: names{victim}})
}

func (s *pairScript) addSpare() { s.do(schedule.Add, s.spare()) }

func (s *pairScript) removePeer() { s.do(schedule.Remove, peer) }

// allowRepair adds the third server that a damaged one asks for, if the removal has left two voters before the repair.
func (s *pairScript) allowRepair() {
	if s.Fault.Damages() && s.Moment != LongAfter && s.Servers-1 < minServers {
		s.addSpare()
	}
}

func (s *pairScript) reconnect() { s.end(behindLabel) }

// returnLate lets the victim form a majority with the servers that lack the latest writes.
func (s *pairScript) returnLate() {
	s.wait(beyondOutage)
	s.do(schedule.PowerCut, schedule.Servers)
	s.do(schedule.Start, without(s.everyone(), s.witnesses...)...)
	s.wait(2 * baddisk.VoterWait)
	s.do(schedule.Start, s.witnesses...)
}

// leaveBehind keeps a server running and cut off, while the others lack the entries that it needs.
func leaveBehind(server string) func(*pairScript) {
	return func(s *pairScript) {
		s.do(schedule.Stop, server)
		s.do(schedule.Snapshot)
		s.add(event{Verb: schedule.Cut, On: names{server}, To: without(s.everyone(), server), Reset: true, Label: behindLabel})
		s.do(schedule.Start, server)
		s.wait(beyondOutage)
	}
}

func (s *pairScript) cutOffPeers() {
	s.add(event{Verb: schedule.Cut, On: s.peers, To: slices.Concat(names{victim}, s.witnesses)})
}

func (s *pairScript) cutAllPower() {
	s.add(event{Verb: schedule.PowerCut, On: names{schedule.Servers}, Loss: schedule.LoseSome, Seed: s.seed})
	s.do(schedule.Start, schedule.Servers)
}

// copyPeer starts a copy that cannot find its original, which then resumes.
func (s *pairScript) copyPeer() {
	s.do(schedule.Pause, peer)
	s.add(event{Verb: schedule.Copy, On: names{peer}, To: names{s.spare()}})
	s.wait(10 * time.Second)
	s.do(schedule.Start, peer)
	s.wait(20 * time.Second)
}

// restartInTurn is what an upgrade does, but without its checks. One process cannot run two versions.
func (s *pairScript) restartInTurn() {
	for _, server := range s.everyone() {
		s.add(event{Verb: schedule.Stop, On: names{server}, For: time.Second})
		s.wait(beyondOutage)
	}
}
