// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// word is that of the hold of whoever uses a file.
const word = "file"

// How long an apply and a destroy may take where nobody says.
const (
	createLocal = 10 * time.Minute
	change      = 30 * time.Minute
	destroy     = 10 * time.Minute
)

// Cluster is a cluster and what it should be.
type Cluster struct {
	Want spec.Cluster
	// Binary is the path of the program that the nodes run.
	Binary  string
	Secrets agentapi.Secrets
	// Certificates are those of an external CA, by node.
	Certificates map[string]agentapi.KeyPair
	// Open returns the platform of a place. It is asked for the place of Want, and for the same with
	// nodes that Want has no more.
	Open func(spec.Location) (platform.Platform, error)
	// Create, Update and Delete are how long each may take; 0 is the default.
	Create, Update, Delete time.Duration
}

func bounded(ctx context.Context, given, fallback time.Duration) (context.Context, context.CancelFunc) {
	if given == 0 {
		given = fallback
	}
	return context.WithTimeout(ctx, given)
}

func unreachable(err error) problem.Error {
	return problem.From("The machines of the cluster cannot be queried", err, "Nothing was changed.")
}
