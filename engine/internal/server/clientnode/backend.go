// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// The handlers use a Client as a wiring.Client. It is released as node.Client, so it also remains an httpapi.Backend.
var _ httpapi.Backend = (*Client)(nil)

// Apply implements httpapi.Backend.
func (c *Client) Apply(context.Context, string, kv.Command) (kv.Result, error) {
	return kv.Result{}, wiring.ErrNotServer
}

// Read implements httpapi.Backend.
func (c *Client) Read(context.Context, string, kv.Query, contract.Consistency) (kv.Answer, contract.Meta, error) {
	return kv.Answer{}, contract.Meta{}, wiring.ErrNotServer
}

// LeaderAddress implements httpapi.Backend.
func (c *Client) LeaderAddress(string) (string, error) { return "", wiring.ErrNotServer }

// RaftConfiguration implements httpapi.Backend.
func (c *Client) RaftConfiguration(string) (api.RaftConfiguration, error) {
	return api.RaftConfiguration{}, wiring.ErrNotServer
}

// Settings implements httpapi.Backend.
func (c *Client) Settings() api.Settings { return api.Settings{} }

// Stores implements httpapi.Backend. A client node has no stores.
func (c *Client) Stores() api.NodeStores {
	out := api.NodeStores{
		Node: c.cfg.Node, NodeID: c.cfg.NodeID, Cluster: c.cfg.Cluster, ClusterID: c.front.Mux().ClusterID(), Version: c.cfg.Version, StartedAt: c.started,
		ConfigHash: c.cfg.ConfigHash, Stores: []api.Store{}, Problems: append(c.front.Problems(time.Now()), c.access.problems()...),
	}
	out.LoadBalancer, out.Unauthenticated, out.Views = c.front.BalancerStatus(), c.front.Unauthenticated(), c.views.Status()
	out.Problems = slices.Concat(out.Problems, c.nameProblems(), c.clusterProblems(time.Now()), c.services.Problems(), c.servers.Problems(), c.viewProblems(out.Views))
	if c.move != nil {
		out.Problems = append(out.Problems, c.move.Problems()...)
	}
	if c.cfg.RunningConfig != nil {
		out.Config = c.cfg.RunningConfig()
	}
	return out
}

// Ready implements httpapi.ReadinessReporter.
func (c *Client) Ready() error {
	if c.move != nil {
		if forwards, err := c.move.Forwarding(); forwards {
			return err
		}
	}
	if c.taken.Load() != nil {
		return errors.New("its name is in use by another node")
	}
	c.relay.NoteReadinessCheck()
	if !c.servers.Ready() {
		return errors.New("it cannot reach a server that is ready")
	}
	return nil
}

// Gossip implements httpapi.Gossiper.
func (c *Client) Gossip() *gossip.Pool { return c.front.Gossip() }

// Host implements httpapi.Hoster.
func (c *Client) Host() httpapi.Host { return frontend.Host("", 0, 0) }
