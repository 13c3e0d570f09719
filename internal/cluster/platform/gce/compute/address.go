// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"
	"errors"
	"strings"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

func addressIn(row *computepb.Address) model.Address {
	a := model.Address{Name: row.GetName(), Region: model.LastSegment(row.GetRegion()), IP: row.GetAddress(), Subnetwork: model.PathOf(row.GetSubnetwork(), ""), Cluster: model.OwnerOf(row.GetDescription())}
	for line := range strings.Lines(row.GetDescription()) {
		line = strings.TrimSpace(line)
		if node, ok := strings.CutPrefix(line, model.LineNode); ok {
			a.Node = node
		}
		if zone, ok := strings.CutPrefix(line, model.LineZone); ok {
			a.Zone = zone
		}
	}
	return a
}

// ListAddresses returns all reserved internal addresses, regardless of their owner. allowed is false if the credentials
// may not list them. The cluster then runs without reservations.
func (c *Client) ListAddresses(ctx context.Context) (out []model.Address, allowed bool, err error) {
	if c.unreserved.Load() {
		return nil, false, nil
	}
	pairs, err := all(ctx, c, "addresses.aggregatedList", c.project, func(ctx context.Context) func() (computeapi.AddressesScopedListPair, error) {
		return c.addresses.AggregatedList(ctx, &computepb.AggregatedListAddressesRequest{Project: c.project}, noRetry).Next
	})
	if errors.Is(err, model.ErrPermission) {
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
func (c *Client) changeAddress(ctx context.Context, a model.Action) error {
	at := a.Address
	if a.Do == model.ReleaseAddress {
		return ignoreNotFound(c.Mutate(ctx, "addresses.delete", at.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.addresses.Delete(ctx, &computepb.DeleteAddressRequest{Project: c.project, Region: at.Region, Address: at.Name, RequestId: id})
		}))
	}
	row := addressRow(at)
	err := c.Mutate(ctx, "addresses.insert", at.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.addresses.Insert(ctx, &computepb.InsertAddressRequest{Project: c.project, Region: at.Region, RequestId: id, AddressResource: row})
	})
	if errors.Is(err, model.ErrPermission) || errors.Is(err, model.ErrQuota) {
		c.unreserved.Store(true)
		return nil
	}
	return c.taken(err, func() (string, error) {
		is, err := c.getAddress(ctx, at.Region, at.Name)
		return is.Cluster + "/" + is.Node, err
	}, at.Cluster+"/"+at.Node)
}

func (c *Client) getAddress(ctx context.Context, region, name string) (model.Address, error) {
	row, err := one(ctx, c, "addresses.get", name, func(ctx context.Context) (*computepb.Address, error) {
		return c.addresses.Get(ctx, &computepb.GetAddressRequest{Project: c.project, Region: region, Address: name}, noRetry)
	})
	return addressIn(row), err
}
