// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// Ownership implements platform.Platform.
func (p *Platform) Ownership(ctx context.Context, id string) (*platform.Ownership, error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, compute.WithAdvice("the project cannot be inspected", err)
	}
	if have = have.Of(id); have.Destroying() {
		return nil, nil //nolint:nilnil // a partly destroyed cluster has no owner
	}
	if len(have.Disks) == 0 && len(have.Firewalls) > 0 { // an interrupted apply left only rules, or the disks are in an unresponsive zone
		if err := have.CheckComplete("the cluster's owner cannot be determined"); err != nil {
			return nil, err
		}
	}
	return have.Ownership(), nil
}

// SetOwnership implements platform.Platform.
func (p *Platform) SetOwnership(ctx context.Context, id string, h platform.Ownership) error {
	_, err := p.converge(ctx, id, func(have model.Observed) (model.Plan, error) {
		return model.LabelAllDisks(have.Of(id), model.LabelHold, model.OwnershipLabel(&h)), nil
	})
	return err
}
