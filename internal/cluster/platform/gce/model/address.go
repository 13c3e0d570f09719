// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"slices"
	"strings"
)

// Deleting an instance releases its internal address for any other instance to take. Each node's address is therefore
// reserved, so that a recreated machine gets it back. A reservation has no labels at creation, so its description
// records its owner and the node's zone. Reservations are regional and stay visible during a zone outage.

// Address is a reserved internal address.
type Address struct {
	Name, Region   string
	IP, Subnetwork string // subnetwork is a path
	Cluster        string // owner's ID; "" if it belongs to no cluster
	Node, Zone     string // set only if it belongs to a cluster
}

// These prefixes mark the lines of a description.
const (
	LineNode = LabelNode + ": "
	LineZone = "zone: "
)

// Description records the reservation's cluster, node and zone.
func (a Address) Description() string {
	return strings.Join([]string{OwnerLine(a.Cluster), LineNode + a.Node, LineZone + a.Zone}, "\n")
}

// fits reports whether a machine that is to be created can have the address. The zone must match, because the
// reservation records where its node is and cannot be changed.
func (a Address) fits(i Instance) bool {
	return a.Zone == i.Zone && (i.Subnetwork == "" || i.Subnetwork == a.Subnetwork)
}

// AddressName returns the name of a node's reservation.
func AddressName(cluster, node string) string { return FitName("holdfast-"+cluster+"-"+node, MaxName) }

// planAddress reserves a machine's address unless it is already reserved. If the node has a reservation for another
// address, that reservation is released first.
func planAddress(cluster string, machine Instance, have Observed) []Action {
	if have.Unreserved || slices.ContainsFunc(have.AllReserved, func(a Address) bool { return a.IP == machine.Address && a.Subnetwork == machine.Subnetwork }) {
		return nil
	}
	for _, a := range have.Reserved {
		if a.Cluster == cluster && a.Node == machine.Node() {
			return []Action{{Do: ReleaseAddress, Name: a.Name, Why: "address: " + a.IP + " → " + machine.Address, Address: a}}
		}
	}
	a := Address{Name: AddressName(machine.Labels[LabelName], machine.Node()), Region: RegionOf(machine.Zone), IP: machine.Address, Subnetwork: machine.Subnetwork,
		Cluster: cluster, Node: machine.Node(), Zone: machine.Zone}
	// Only an existing reservation proves that the credentials may reserve addresses. Without that permission, a plan
	// that showed the action would never be empty, so the action is hidden until a reservation exists.
	return []Action{{Do: ReserveAddress, Name: a.Name, Why: a.IP, Address: a, Quiet: len(have.Reserved) == 0}}
}
