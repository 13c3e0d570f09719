// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Two nodes with the same name would share their catalog entries, and each would remove the other's services. A cloned
// machine also has the same node ID, so nodes are distinguished by address. A name belongs to the address that gossip has
// for it, until that member fails or leaves.

// nameTaken is the error of a node whose name belongs to a live node at another address.
type nameTaken struct{ name, address string }

func (e *nameTaken) Error() string {
	return fmt.Sprintf("the node name %q is in use by the live node at %s: set another node_name, or stop that node", e.name, e.address)
}

// claimEvery is how often a node checks whether its name has become free.
const claimEvery = 2 * time.Second

// joinGossip starts gossip once no live member has this node's name. If it joined earlier and then left, the cluster would
// mark the other member as having left. seed is a server that has responded, and configured is whether gossip tries it anyway.
func (c *Client) joinGossip(seed string, configured bool) {
	for logged := false; !c.claimName(seed); logged = true {
		if !logged {
			c.log.Error("cannot join the cluster", "error", c.taken.Load())
		}
		if !retry.Sleep(c.ctx, claimEvery) {
			return
		}
	}
	if c.ctx.Err() == nil {
		c.front.StartGossip(frontend.RoleClient, c.services, c.cfg.Dir, func() []contract.Server { return c.gossipSeeds(configured) })
	}
}

// gossipSeeds returns the addresses that gossip tries besides the configured ones: the one that an operator had the node join, and
// its servers if no configured address has led to them.
func (c *Client) gossipSeeds(configured bool) (all []contract.Server) {
	if joined := c.joined.Load(); joined != nil {
		all = append(all, contract.Server{Address: *joined})
	}
	if configured {
		return all
	}
	for _, address := range c.withKnownServers(nil) {
		all = append(all, contract.Server{Address: address})
	}
	return all
}

// claimName updates c.taken from the members of the first server that responds, and reports whether the name is free.
// Without a response the last result stands: gossip must work in an outage, and ownsEntry still guards the catalog.
func (c *Client) claimName(seed string) bool {
	host, port := contract.SplitAddress(c.cfg.AdvertiseAddress)
	for _, server := range slices.Concat(c.servers.List(), []string{seed}) {
		var members []struct {
			Name, Addr string
			Port       int
			Status     gossip.Status
		}
		if err := query(c.ctx, c.relay.Transport, server, "/v1/agent/members", &members); err != nil {
			c.log.Debug("cannot list the members", "server", server, "error", err)
			continue
		}
		var taken *nameTaken
		for _, m := range members {
			if strings.EqualFold(m.Name, c.cfg.Node) && m.Status == gossip.Alive && (m.Port != port || !sameHost(m.Addr, host)) {
				taken = &nameTaken{c.cfg.Node, net.JoinHostPort(m.Addr, strconv.Itoa(m.Port))}
			}
		}
		c.taken.Store(taken)
		break
	}
	return c.taken.Load() == nil
}

// ownsEntry returns an error unless a catalog entry has this node's address and ID. This stops a node that comes back
// after another node has taken its name.
func (c *Client) ownsEntry(entry *api.Node) error {
	host, _ := contract.SplitAddress(c.cfg.AdvertiseAddress)
	if !sameHost(entry.Address, host) || !strings.EqualFold(entry.ID, c.cfg.NodeID) {
		return fmt.Errorf("the catalog has the node name %q for the node %s at %s: give each node its own node_name", c.cfg.Node, entry.ID, entry.Address)
	}
	return nil
}

func sameHost(a, b string) bool {
	x, errX := netip.ParseAddr(a)
	y, errY := netip.ParseAddr(b)
	if errX != nil || errY != nil {
		return strings.EqualFold(a, b)
	}
	return x.Unmap().WithZone("") == y.Unmap().WithZone("")
}

func (c *Client) nameProblems() []api.Problem {
	taken := c.taken.Load()
	if taken == nil {
		return nil
	}
	return []api.Problem{{
		What: "this node has not joined the cluster", Why: fmt.Sprintf("its name is in use by the live node at %s", taken.address),
		Next: "Set another node_name. If this node replaces that one, stop that one: this node then joins automatically.", Failing: true, Kind: string(health.DuplicateName),
	}}
}
