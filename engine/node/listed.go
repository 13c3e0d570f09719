// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

// ListedClusterID asks cfg.Servers for their cluster's ID, for a new server whose cfg.ClusterID was derived from that list. Only
// servers with the same cluster name and the same list count; without one, it returns cfg.ClusterID. If wait is not empty, it is
// why the ID cannot be determined yet. The call opens no listener and takes a few seconds at most.
func ListedClusterID(ctx context.Context, cfg Config) (id, wait string) {
	cfg.setDefaults()
	front := frontend.New(cfg.frontend())
	defer front.Close()
	return bootstrap.ListedID(ctx, front.Mux(), cfg.discovery(), cfg.Servers, cfg.ClusterID)
}
