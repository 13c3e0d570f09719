// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/enrollment"
)

// Issuer signs the certificates of client nodes that enroll with a token.
type Issuer = enrollment.Issuer

// allowEnrollment makes the server port accept certificate requests, if that is configured.
func (n *Node) allowEnrollment() {
	if n.cfg.Issuer == nil {
		return
	}
	first := n.partitions[0]
	n.front.Mux().SetEnrollment(enrollment.New(enrollment.Options{
		Issuer: n.cfg.Issuer, Who: n.access.Who, Logger: n.log.Named("enroll"),
		Cluster: func(ctx context.Context) (enrollment.Cluster, error) {
			if err := n.closed(); err != nil {
				return enrollment.Cluster{}, err
			}
			catalog, _, err := first.Catalog(ctx, contract.Default)
			return enrollment.Cluster{Servers: slices.Concat(n.cfg.Servers, first.members.Servers()), Members: n.front.GossipMembers(), Catalog: catalog}, err
		},
	}))
}
