// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/enrollment"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// Issuer signs the certificates of client nodes that enroll with a token.
type Issuer = enrollment.Issuer

// newAuthority returns the server's enrollment authority, or nil if its Issuer never needs one. r is the default partition.
func (n *Node) newAuthority(r feature.Replica) *enrollment.Authority {
	issuer, ok := n.cfg.Issuer.(enrollment.Delegator)
	if !ok {
		return nil
	}
	return enrollment.NewAuthority(enrollment.AuthorityOptions{
		Node: n.cfg.Node, Issuer: issuer, Dir: n.cfg.Stores[0].Path, Replica: r, SetupPending: n.SetupPending, Logger: n.log.Named("enroll"),
		EncryptsGossip: n.encryptsGossip(), ResolveToken: n.access.Who,
		Servers: func() (names []string) {
			for _, s := range n.surveyed() {
				names = append(names, s.Name)
			}
			return names
		},
	})
}

// allowEnrollment makes the server port accept certificate requests, if that is configured.
func (n *Node) allowEnrollment() {
	if n.cfg.Issuer == nil {
		return
	}
	if n.authority != nil {
		go n.authority.Run(n.front.Draining()) // not awaited, because it may block on a stalled disk
	}
	first := n.partitions[0]
	n.front.Mux().SetEnrollment(enrollment.New(enrollment.Options{
		Issuer: n.cfg.Issuer, Authority: n.authority, ResolveToken: n.access.Who, Audit: n.log.Named("enroll").Named("audit"),
		Offer: func() enrollproto.Offer {
			if !first.Status().CaughtUp || first.LeaderInfo().Addr == "" {
				return enrollproto.Offer{}
			}
			return authority.In(first.State().Settings().Set).Offer()
		},
		Cluster: func(ctx context.Context) (enrollment.Cluster, error) {
			// A migration does not stop enrollment: a move needs client nodes, and may outlast their certificates.
			if err := n.setup.Err(); err != nil {
				return enrollment.Cluster{}, err
			}
			catalog, _, err := first.Catalog(ctx, contract.Default)
			c := enrollment.Cluster{Servers: slices.Concat(n.cfg.Servers, first.members.Servers()), Members: n.front.GossipMembers(), Catalog: catalog}
			c.EncryptsGossip = n.encryptsGossip()
			c.Migrating = n.migration.Err() != nil
			if pool := n.front.Gossip(); pool != nil {
				c.GossipKeys = pool.LocalKeys()
			}
			return c, err
		},
	}))
}

func (n *Node) encryptsGossip() bool { return n.cfg.Gossip != nil && len(n.cfg.Gossip.Key) > 0 }
