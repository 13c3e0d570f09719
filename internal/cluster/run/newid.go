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

// NewID is the id of the cluster to be made: that of the one which is in the same place
// under the same name, where adopted is true, or a new one. An interrupted earlier apply left it,
// or somebody lost the state.
func NewID(ctx context.Context, p platform.Platform, d spec.Cluster) (id string, adopted bool, refused *problem.Error) {
	name, id, ok, err := p.Adopt(ctx)
	switch {
	case err != nil:
		return "", false, new(problem.From("The cluster cannot be created here", err, "Nothing was changed."))
	case ok && name != d.Name:
		return "", false, new(plan.Taken(d, name))
	case ok:
		return id, true, nil
	}
	return uuid.NewString(), false, nil
}
