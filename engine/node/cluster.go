// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/membership"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// Leave makes the node leave its cluster gracefully: its servers give up their votes, and it announces its departure
// through gossip. Its stores are unchanged. After a restart, its servers regain their votes once they have caught up.
//
// If fewer than three voters would remain, a server keeps its vote and Leave returns ErrStays: a cluster whose servers
// all left would never elect a leader again. The node leaves the gossip pool either way. Call Shutdown next.
func (n *Node) Leave(ctx context.Context) error {
	n.leaving.Store(true)
	var errs []error
	for _, p := range n.partitions {
		if err := p.members.Resign(ctx); err != nil {
			errs = append(errs, fmt.Errorf("partition %q: %w", p.Name(), err))
		}
	}
	if err := n.front.Leave(ctx); err != nil {
		n.log.Warn("not all nodes were notified that this node is leaving: they will mark it as failed", "error", err)
	}
	return errors.Join(errs...)
}

// autopilot returns the membership rules in Consul's terms, without the cluster's settings.
func (n *Node) autopilot() operatorhttp.Autopilot {
	r := membership.RulesOf(&n.cfg.Timing)
	return operatorhttp.Autopilot{
		CleanupDeadServers: !n.cfg.Timing.KeepDeadServers, MinQuorum: uint(max(quorum.LeastVoters, r.MinVoters)),
		LastContactThreshold: r.Answering, MaxTrailingLogs: r.Near, ServerStabilizationTime: r.Settle,
	}
}

// ListedClusterID asks cfg.Servers for their cluster's ID. It is for a new server whose cfg.ClusterID was derived from
// that list. Only servers with the same cluster name and the same list count, and if none responds with an ID, the result
// is cfg.ClusterID. A non-empty wait explains why the ID cannot be determined yet. The call opens no listener and takes a
// few seconds at most.
func ListedClusterID(ctx context.Context, cfg Config) (id, wait string) {
	cfg.setDefaults()
	front := frontend.New(cfg.frontend())
	defer front.Close()
	return bootstrap.ListedID(ctx, front.Mux(), cfg.discovery(), cfg.Servers, cfg.ClusterID)
}

// SetLeaderPlacement changes the leader placement policy of a running node.
func (n *Node) SetLeaderPlacement(policy options.LeaderPlacement) error {
	if err := validatePlacement(policy); err != nil {
		return err
	}
	for _, p := range n.partitions {
		p.placer.SetPolicy(policy)
	}
	return nil
}

func validatePlacement(policy options.LeaderPlacement) error {
	if refused := policy.Validate(); refused != nil {
		return fmt.Errorf("%w: %w", ErrConfig, refused)
	}
	return nil
}

// fitness returns how well the node's lifecycle lets it lead a partition, and the reason unless it is fit.
func (n *Node) fitness(p *partition) (placement.Fitness, string) {
	switch {
	case !n.up.Load():
		return placement.AtRisk, "it is starting"
	case n.front.Draining().Err() != nil:
		return placement.Leaving, "it is stopping"
	case n.leaving.Load(), !p.members.Votes():
		return placement.Leaving, "it is being demoted to a non-voter"
	case n.services.InMaintenance():
		return placement.Impaired, "it is in maintenance mode"
	}
	return placement.Fit, ""
}
