// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package schedule

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
)

// A scope is what the next event may refer to.
type scope struct {
	cluster Cluster
	names   Names
	labels  []string
}

// maxFleet lets the addresses of a fleet differ in one byte.
const maxFleet = 250

func newScope(c Cluster) (*scope, error) {
	if c.Servers < 1 || c.Servers > len(ServerNames) || c.Clients < 0 || c.Clients > len(ClientNames) {
		return nil, fmt.Errorf("a cluster has 1 to %d servers, and at most %d clients", len(ServerNames), len(ClientNames))
	}
	if c.Fleet < 0 || c.Fleet > maxFleet {
		return nil, fmt.Errorf("a fleet has at most %d nodes", maxFleet)
	}
	if c.Enroll && (!c.TLS || c.Fleet == 0) {
		return nil, errors.New("enroll needs tls and a fleet")
	}
	if c.NoSettings && (c.ExitIfQuorum || c.AlwaysHedge || c.ACLs || c.Scrub != 0) {
		return nil, errors.New("exit-if-quorum, always-hedge, acls and scrub are settings, which no-settings excludes")
	}
	if c.Discovery != "" && (c.Locate || len(c.Expect) > 0 || c.TwoStores || c.Fleet > 0) {
		return nil, errors.New("discovery excludes locate, expect, two-stores and fleet")
	}
	if c.Discovery == "" && (c.Neighbours != 0 || c.GossipKey != NoKey) {
		return nil, errors.New("neighbours and gossip-key need discovery")
	}
	if c.Neighbours < 0 || c.Neighbours > len(ServerNames) {
		return nil, fmt.Errorf("a neighbour has at most %d servers", len(ServerNames))
	}
	clients := ClientNames[:c.Clients]
	s := &scope{cluster: c, names: slices.Concat(ServerNames, clients, Names{Leader, Servers, Nodes})}
	return s, errors.Join(
		oneOf("backend", []string{"", baddisk.WAL, baddisk.BoltDB}, c.Backend),
		oneOf("discovery", []Discovery{"", ByAddress, ByTag, ByTemplate}, c.Discovery),
		oneOf("neighbour", []Neighbour{OldNeighbour, CopiedNeighbour, NewNeighbour, OtherDatacenter}, c.Neighbour),
		oneOf("gossip key", []GossipKey{NoKey, SeparateKey, SharedKey}, c.GossipKey),
		oneOf("node", slices.Concat(ServerNames[:c.Servers], clients), c.Order...),
	)
}

// check validates an event, and adds the names that it defines.
func (s *scope) check(e Event) error {
	switch {
	case e.Verb == End:
		return oneOf("label", s.labels, e.Label)
	case e.Verb == Cast:
		s.names = append(s.names, e.On...)
	case slices.Contains(needDiscovery, e.Verb) && s.cluster.Discovery == "":
		return fmt.Errorf("%s needs a cluster with discovery", e.Verb)
	case e.Verb == TakeOver && len(e.On) > s.cluster.Neighbours:
		return errors.New("take-over needs a server of the neighbour for each address")
	case e.Verb == Retire && (e.By == Pause || e.By == Isolate):
		return errors.New("a server retires by kill, stop, leave or power-cut")
	case e.Percent < 0 || e.Percent > 100:
		return errors.New("a percentage is between 0 and 100")
	case e.Calls == baddisk.Reads && e.Fault != baddisk.Stall && e.Fault != baddisk.Pauses:
		return errors.New("reads can only stall or pause: use damage with fault=read-error")
	case e.Label != "" && (e.After != 0 || e.For != 0):
		return errors.New("a fault with a label cannot also have after or for")
	case e.Label != "":
		s.labels = append(s.labels, e.Label)
	}
	return errors.Join(
		oneOf("node", s.names, slices.Concat(e.On, e.To)...),
		oneOf("partition", append(s.cluster.Partitions(), ""), e.Partition),
		oneOf("disk", baddisk.Disks, e.Disks...),
		oneOf("kind of call", []baddisk.Calls{baddisk.Writes, baddisk.Syncs, baddisk.Reads, baddisk.Snapshots}, e.Calls),
		oneOf("loss", []Loss{LoseAll, LoseSome, LoseNone}, e.Loss),
		oneOf("outage", append([]Verb{""}, Outages...), e.By),
		checkFault(e),
	)
}

func checkFault(e Event) error {
	if e.Verb == Disk {
		return oneOf("fault", baddisk.DiskFaults, e.Fault)
	}
	if e.File == "" && e.Fault == "" {
		return nil
	}
	var files []string
	for _, f := range baddisk.Files {
		files = append(files, f.Name)
	}
	return errors.Join(oneOf("fault", baddisk.FileFaults, e.Fault), oneOf("file", files, e.File))
}

func oneOf[T ~string](what string, valid []T, values ...T) error {
	for _, value := range values {
		if !slices.Contains(valid, value) {
			return fmt.Errorf("the %s %q is not one of %q", what, value, valid)
		}
	}
	return nil
}
