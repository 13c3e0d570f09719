// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"

	"github.com/google/uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// NewID returns the ID for a cluster that is being created. If the location already has a cluster with the same name,
// after an interrupted apply or a lost state, it returns that cluster's ID and adopted is true. Otherwise it generates
// an ID.
func NewID(ctx context.Context, p platform.Platform, d spec.Cluster) (id string, adopted bool, refused *problem.Error) {
	name, id, ok, err := p.Adopt(ctx)
	switch {
	case err != nil:
		return "", false, new(problem.From("The cluster cannot be created here", err, "Nothing was changed."))
	case ok && name != d.Name:
		return "", false, new(plan.LocationTaken(d, name))
	case ok:
		return id, true, nil
	}
	return uuid.NewString(), false, nil
}
