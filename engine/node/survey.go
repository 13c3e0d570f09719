// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"net"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// newSurveyor returns the source of /_status/cluster.
func (n *Node) newSurveyor() *clusterstatus.Surveyor {
	return clusterstatus.New(clusterstatus.Config{Self: n.Stores, Servers: n.surveyed, Dial: func(ctx context.Context, s contract.Server) (net.Conn, error) {
		return n.front.Mux().Dial(ctx, peernet.Peer{ID: s.Name, Addr: s.Address}, peernet.Route{Kind: peernet.KindAPI})
	}})
}

// surveyed returns the servers in raft's configuration, or the configured ones until there is one.
func (n *Node) surveyed() (all []contract.Server) {
	first := n.partitions[0]
	config, err := first.Configuration()
	if err != nil || len(config.Servers) == 0 {
		return first.members.Servers()
	}
	for _, s := range config.Servers {
		all = append(all, contract.Server{Name: s.Node, Address: s.Address, Voter: s.Voter})
	}
	return all
}
