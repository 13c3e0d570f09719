// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"slices"
	"strings"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
)

// Deleting an instance releases its internal address for any other instance to take. Each node's address is therefore
// reserved, so that a recreated machine gets it back. A reservation has no labels at creation, so its description
// records its owner and the node's zone. Reservations are regional and stay visible during a zone outage.

// address is a reserved internal address.
type address struct {
	name, region   string
	ip, subnetwork string // subnetwork is a path
	cluster        string // owner's ID; "" if it belongs to no cluster
	node, zone     string // set only if it belongs to a cluster
}

const (
	lineNode = labelNode + ": "
	lineZone = "zone: "
)

func (a address) description() string {
	return strings.Join([]string{owner(a.cluster), lineNode + a.node, lineZone + a.zone}, "\n")
}

// fits reports whether a machine that is to be created can have the address. The zone must match, because the
// reservation records where its node is and cannot be changed.
func (a address) fits(i instance) bool {
	return a.zone == i.zone && (i.subnetwork == "" || i.subnetwork == a.subnetwork)
}

// addressName returns the name of a node's reservation.
func addressName(cluster, node string) string { return fit("holdfast-"+cluster+"-"+node, maxName) }

func addressIn(row *computepb.Address) address {
	a := address{name: row.GetName(), region: last(row.GetRegion()), ip: row.GetAddress(), subnetwork: path(row.GetSubnetwork(), ""), cluster: ownerOf(row.GetDescription())}
	for line := range strings.Lines(row.GetDescription()) {
		line = strings.TrimSpace(line)
		if node, ok := strings.CutPrefix(line, lineNode); ok {
			a.node = node
		}
		if zone, ok := strings.CutPrefix(line, lineZone); ok {
			a.zone = zone
		}
	}
	return a
}

// planAddress reserves a machine's address unless it is already reserved. If the node has a reservation for another
// address, that reservation is released first.
func planAddress(cluster string, machine instance, have observed) []action {
	if have.unreserved || slices.ContainsFunc(have.allReserved, func(a address) bool { return a.ip == machine.address && a.subnetwork == machine.subnetwork }) {
		return nil
	}
	for _, a := range have.reserved {
		if a.cluster == cluster && a.node == machine.node() {
			return []action{{do: releaseAddress, name: a.name, why: "address: " + a.ip + " → " + machine.address, address: a}}
		}
	}
	a := address{name: addressName(machine.labels[labelName], machine.node()), region: regionOf(machine.zone), ip: machine.address, subnetwork: machine.subnetwork,
		cluster: cluster, node: machine.node(), zone: machine.zone}
	// Only another reservation proves the permission. Without that permission, a plan that showed the action would never be empty.
	return []action{{do: reserveAddress, name: a.name, why: a.ip, address: a, quiet: len(have.reserved) == 0}}
}

// listAddresses returns all reserved internal addresses, regardless of their owner. allowed is false if the credentials
// may not list them. The cluster then runs without reservations, as in earlier versions.
func (c *client) listAddresses(ctx context.Context) (out []address, allowed bool, err error) {
	if c.unreserved.Load() {
		return nil, false, nil
	}
	pairs, err := all(ctx, c, "addresses.aggregatedList", c.project, func(ctx context.Context) func() (compute.AddressesScopedListPair, error) {
		return c.addresses.AggregatedList(ctx, &computepb.AggregatedListAddressesRequest{Project: c.project, ReturnPartialSuccess: new(true)}, noRetry).Next
	})
	if errors.Is(err, ErrPermission) {
		c.unreserved.Store(true)
		return nil, false, nil
	}
	for _, p := range pairs {
		for _, row := range p.Value.GetAddresses() {
			if row.GetAddressType() == "INTERNAL" {
				out = append(out, addressIn(row))
			}
		}
	}
	return out, true, err
}

// changeAddress reserves or releases an address. If a reservation fails for lack of permission or quota, the client
// continues without reservations.
func (c *client) changeAddress(ctx context.Context, a action) error {
	at := a.address
	if a.do == releaseAddress {
		return ignoreNotFound(c.mutate(ctx, "addresses.delete", at.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.addresses.Delete(ctx, &computepb.DeleteAddressRequest{Project: c.project, Region: at.region, Address: at.name, RequestId: id})
		}))
	}
	row := addressRow(at)
	err := c.mutate(ctx, "addresses.insert", at.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.addresses.Insert(ctx, &computepb.InsertAddressRequest{Project: c.project, Region: at.region, RequestId: id, AddressResource: row})
	})
	if errors.Is(err, ErrPermission) || errors.Is(err, ErrQuota) {
		c.unreserved.Store(true)
		return nil
	}
	return c.taken(err, func() (string, error) {
		is, err := c.getAddress(ctx, at.region, at.name)
		return is.cluster + "/" + is.node, err
	}, at.cluster+"/"+at.node)
}

func (c *client) getAddress(ctx context.Context, region, name string) (address, error) {
	row, err := one(ctx, c, "addresses.get", name, func(ctx context.Context) (*computepb.Address, error) {
		return c.addresses.Get(ctx, &computepb.GetAddressRequest{Project: c.project, Region: region, Address: name}, noRetry)
	})
	return addressIn(row), err
}
