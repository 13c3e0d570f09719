// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package generate

import (
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

// A Neighbourhood is a cluster whose freed addresses an unrelated one takes over, and the outage that follows.
type Neighbourhood struct {
	Outage     Outage
	Neighbour  schedule.Neighbour
	Neighbours int
	Key        schedule.GossipKey
	For        time.Duration
}

// An Outage is a way in which a node loses its own servers, and still reaches the neighbour.
type Outage string

// The outages. Before the first three, one server is terminated and replaced.
const (
	ClientCutOff      Outage = "client-cut-off"
	AllReboot         Outage = "all-reboot"
	EmptyServerCutOff Outage = "empty-server-cut-off"
	AllServersMove    Outage = "all-servers-move" // and the neighbour gets all their addresses
)

func (n Neighbourhood) String() string {
	return fmt.Sprintf("%s,neighbours=%d,neighbour=%s,key=%s,for=%v", n.Outage, n.Neighbours, n.Neighbour, n.Key, n.For)
}

// Neighbourhoods returns every case in which a node can tell the neighbour from its own cluster.
func Neighbourhoods() (all []Neighbourhood) {
	for _, outage := range []Outage{ClientCutOff, AllReboot, EmptyServerCutOff, AllServersMove} {
		for _, kind := range []schedule.Neighbour{schedule.OldNeighbour, schedule.CopiedNeighbour, schedule.NewNeighbour, schedule.OtherDatacenter} {
			for _, key := range []schedule.GossipKey{schedule.NoKey, schedule.SeparateKey, schedule.SharedKey} {
				for _, size := range []int{1, minServers} {
					for _, length := range []time.Duration{45 * time.Second, 3 * time.Minute} {
						if n := (Neighbourhood{outage, kind, size, key, length}); n.isDecidable() {
							all = append(all, n)
						}
					}
				}
			}
		}
	}
	return all
}

// isDecidable excludes the cases in which the neighbour has the evidence that a node accepts.
func (n Neighbourhood) isDecidable() bool {
	apart := n.Neighbour == schedule.OtherDatacenter || n.Key == schedule.SeparateKey
	switch n.Outage {
	case AllServersMove: // a new cluster in the place of all servers is a rebuild
		return n.Neighbours == minServers && (apart || n.Neighbour != schedule.NewNeighbour)
	case EmptyServerCutOff: // a server without a cluster trusts one that has its key, at an address of its retry_join
		return apart || n.Key == schedule.NoKey
	}
	return true
}

// Beside returns the schedule of a neighbourhood.
func Beside(n Neighbourhood) schedule.Schedule {
	var s script
	s.Cluster = schedule.Cluster{
		Servers: minServers, Clients: 1, Discovery: schedule.ByTemplate, Neighbours: n.Neighbours, Neighbour: n.Neighbour, GossipKey: n.Key,
	}
	if n.Outage == AllServersMove {
		s.Cluster.Discovery = schedule.ByTag
		s.wait(10 * time.Second) // an idle node knows only to a few seconds when it was last served
		s.do(schedule.Kill, schedule.Servers)
		s.do(schedule.Readdress, schedule.Servers)
		s.do(schedule.TakeOver, schedule.Servers)
		s.wait(n.For)
		return s.Schedule
	}
	s.add(event{Verb: schedule.Retire, On: names{"a"}, By: schedule.PowerCut})
	s.do(schedule.TakeOver, "a")
	s.wait(20 * time.Second) // for which the cluster calls the lost server at that address
	s.do(schedule.Add, "d")
	s.do(schedule.Settle)
	switch n.Outage {
	case ClientCutOff:
		s.add(event{Verb: schedule.Isolate, On: names{"x"}, For: n.For})
	case AllReboot:
		s.add(event{Verb: schedule.Kill, On: names{schedule.Servers}, For: n.For})
		s.add(event{Verb: schedule.PowerCut, On: names{"x"}, For: time.Second})
	case EmptyServerCutOff:
		s.add(event{Verb: schedule.Cut, On: names{"e"}, To: names{schedule.Nodes}, For: n.For})
		s.do(schedule.Add, "e")
	}
	return s.Schedule
}
