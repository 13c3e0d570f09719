// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// AwaitsJoin implements wiring.Client.
func (c *Client) AwaitsJoin() bool {
	return c.cfg.Gossip.AwaitJoin && c.joined.Load() == nil && len(c.remembered) == 0
}

// JoinCluster implements wiring.Client. If the server has no cluster yet, the node joins as soon as it has one.
func (c *Client) JoinCluster(ctx context.Context, address string) error {
	server, err := c.acceptableAt(ctx, address)
	early := errors.Is(err, peernet.ErrNoCluster)
	if err != nil && !early {
		return err
	}
	own := c.known.Load().ID
	moves := !early && own != "" && own != server.ClusterID
	if moves {
		if err := c.checkSuccessor(ctx, server); err != nil {
			return err
		}
	}
	c.joined.Store(&address)
	notify(c.retry)
	if early || moves {
		return nil
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if pool := c.front.Gossip(); pool != nil {
			if _, err := pool.Join([]gossip.Seed{{Address: address}}); !errors.Is(err, gossip.ErrNotReady) {
				return err
			}
		}
		if taken := c.taken.Load(); taken != nil {
			return taken
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.front.Draining().Done():
			return context.Canceled
		}
	}
}

// acceptableAt returns the response of the server at an address, unless the node may never join its cluster.
func (c *Client) acceptableAt(ctx context.Context, address string) (belonging.Response, error) {
	server, err := c.anyClusterAt(ctx, address)
	if err != nil {
		return server, err
	}
	if why := c.describe(nil).Refuses(&server); why != "" {
		return server, fmt.Errorf("%w: %s", contract.ErrRefused, why)
	}
	return server, nil
}

// checkSuccessor returns an error unless the node is about to follow the cluster of a server. A join alone does not move it,
// because scripts repeat theirs whenever a node has no server, and their addresses may be outdated.
func (c *Client) checkSuccessor(ctx context.Context, server belonging.Response) error {
	configured := append(c.configured(ctx), server.Address)
	self := c.describe(configured)
	self.Former.Absent = belonging.Patience                                       // the search waits for that itself
	found, _ := survey(ctx, c.withKnownServers(configured), self, c.anyClusterAt) // the verdict covers those that do not respond
	if found.Evidence != belonging.None && found.ClusterID == server.ClusterID {
		return nil
	}
	return fmt.Errorf("%w: %s belongs to the cluster with the ID %.64q, but this node belongs to %q. To move it, %s",
		contract.ErrRefused, server.Address, server.ClusterID, self.Former.ID, c.howToMove(server.Address))
}

// MoveToCluster implements agenthttp.Mover.
func (c *Client) MoveToCluster(ctx context.Context, address string) error {
	server, err := c.acceptableAt(ctx, address)
	if err != nil {
		return err
	}
	if own := c.known.Load().ID; own == "" || own == server.ClusterID {
		return c.JoinCluster(ctx, address)
	}
	if c.cfg.Dir == "" {
		return fmt.Errorf("%w: this node has no data_dir in which to record a move: %s", contract.ErrRefused, c.howToMove(address))
	}
	found := finding{belonging.Verdict{Evidence: belonging.Chosen, ClusterID: server.ClusterID}, []belonging.Response{server}}
	if err := c.saveForRestart(c.successorOf(found, c.configured(ctx))); err != nil {
		return fmt.Errorf("the node stays in its cluster, because it cannot record the move: %w", err)
	}
	c.front.RestartInOtherCluster(server.ClusterID, string(belonging.Chosen))
	return nil
}

// reportMove tells a server of a recent move, for the timeline. It returns when one has responded.
func (c *Client) reportMove() {
	move := c.known.Load().Moved
	if !move.IsRecent(time.Now()) {
		return
	}
	for pauses := (retry.Backoff{Min: seedPatience, Max: time.Minute}); retry.Sleep(c.ctx, pauses.Next()); {
		for _, server := range c.servers.List() {
			err := c.sendMove(server, move)
			if err == nil {
				return
			}
			c.log.Debug("cannot report the move of this node", "server", server, "error", err)
		}
	}
}

// sendMove returns an error if another attempt may succeed.
func (c *Client) sendMove(server string, move belonging.Move) error {
	ctx, cancel := context.WithTimeout(c.ctx, peernet.HandshakeTimeout)
	defer cancel()
	body, err := json.Marshal(move)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, "http://"+server+relay.MovePath, bytes.NewReader(body))
	if err != nil {
		return err
	}
	resp, err := c.relay.Transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusInternalServerError {
		return errors.New("it responded with " + resp.Status)
	}
	return nil
}
