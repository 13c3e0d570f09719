// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/membership"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

// ErrOlderServer is returned by Start and Wait if another server runs a release before the previous one.
var ErrOlderServer = membership.ErrOlderServer

// refuseOlderServers returns ErrOlderServer if a server that responds for the partition of a store is too old. It opens no
// listener, and writes nothing.
func refuseOlderServers(ctx context.Context, cfg Config, store int) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	cfg.Network = impatientNetwork{cfg.Network}
	cfg.Logger = hclog.NewNullLogger()
	if cfg.Gossip != nil && cfg.Security == nil { // such a server cannot prove the gossip key, and its response grants nothing
		gossip := *cfg.Gossip
		gossip.AcceptUnencrypted = true
		cfg.Gossip = &gossip
	}
	self := Server{Name: cfg.Node, Address: cfg.AdvertiseAddress}
	front := frontend.New(cfg.frontend())
	defer front.Close()
	return membership.CheckOthers(ctx, front.Mux().Endpoint(PartitionName(store)), self, cfg.Servers)
}
