// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// recallCluster reads knownFile, and makes the servers of any other cluster refuse the node. It fails if a file
// that the node needs cannot be read, because a node that has forgotten its cluster would join any.
func (c *Client) recallCluster() error {
	known, err := readKnown(c.cfg.Dir)
	switch {
	case statefile.IsUnusable(err):
		c.log.Warn("cannot read the former list of servers: this node needs a server of retry_join", "error", err)
	case err != nil:
		return fmt.Errorf("reading the cluster of this node: %w: if that persists, delete the file, and the node relies on retry_join", err)
	}
	if c.cfg.Gossip.AwaitJoin { // otherwise only the pool reads the file, and it warns about a failure
		if c.remembered, err = gossip.RememberedAddresses(c.cfg.Dir, c.cfg.Gossip.RejoinAfterLeave); err != nil {
			return err
		}
	}
	c.saved = known
	if known.ServedAt.After(c.started) { // the clock was set back
		known.ServedAt = c.started
	}
	if id := c.cfg.ClusterID; id != "" && id != known.ID {
		known = knownCluster{ID: id, RetryJoin: c.retryJoinDigest()}
	}
	// A node that has restarted for a move has not reached its new cluster yet. It must not wait for an operator's join.
	if known.Moved.From != "" && known.ServedAt.IsZero() && len(known.Servers) > 0 {
		c.joined.Store(&known.Servers[0])
	}
	c.known.Store(&known)
	c.front.Mux().SetClusterID(known.ID)
	return nil
}

func (c *Client) knownPath() string { return filepath.Join(c.cfg.Dir, knownFile) }

// memory returns c.known with what the relay has learned since. Until gossip shows the name of a server, the remembered one counts.
func (c *Client) memory() knownCluster {
	k := *c.known.Load()
	if list := c.servers.List(); len(list) > 0 {
		names := map[string]string{}
		for _, address := range list {
			if name := cmp.Or(c.servers.Names()[address], k.Names[address]); name != "" {
				names[address] = name
			}
		}
		k.Servers, k.Names = list, names
	}
	if at := c.servers.ServedAt(); at.After(k.ServedAt) {
		k.ServedAt = at
	}
	return k
}

// noteContact records the first response of the node's cluster. isConfigured is whether it came from a configured address.
func (c *Client) noteContact(server belonging.Response, configured []string, isConfigured bool) {
	c.doubt.Store(nil)
	k, digest := *c.known.Load(), c.retryJoinDigest()
	k.Datacenter = cmp.Or(server.Datacenter, k.Datacenter)
	if k.ServedAt.IsZero() { // no cluster that exists already can succeed the one that the node enters now
		k.ServedAt = time.Now()
	}
	// An operator's change of retry_join stays pending until a cluster responds there.
	if isConfigured || (len(configured) > 0 && !k.wasRedirected(configured, digest)) {
		k.Configured, k.RetryJoin = slices.Sorted(slices.Values(configured)), digest
	}
	c.known.Store(&k)
}

// successorOf returns the memory of a node that enters the cluster of a finding.
func (c *Client) successorOf(found finding, configured []string) *knownCluster {
	next := &knownCluster{
		ID: found.ClusterID, Names: map[string]string{}, Configured: slices.Sorted(slices.Values(configured)), RetryJoin: c.retryJoinDigest(),
	}
	for _, s := range found.servers {
		next.Servers = append(next.Servers, s.Address)
		next.Names[s.Address], next.Datacenter = s.Name, s.Datacenter
	}
	if former := c.known.Load().ID; former != "" {
		next.Moved = belonging.Move{From: former, At: time.Now(), Because: found.Evidence}
	}
	return next
}

// rememberServers keeps knownFile current until the node stops.
func (c *Client) rememberServers() {
	if c.cfg.Dir == "" {
		return
	}
	for {
		pause := servedInterval
		if err := c.saveChanges(); err != nil {
			c.log.Warn("cannot save the list of servers: after a restart, this node needs a server of retry_join", "error", err)
			pause = saveRetry
		}
		select {
		case <-c.listChanged:
		case <-time.After(pause):
		case <-c.ctx.Done():
			return
		}
	}
}

// saveChanges writes knownFile if it is outdated.
func (c *Client) saveChanges() error {
	c.saving.Lock()
	defer c.saving.Unlock()
	now, saved := c.memory(), &c.saved
	same := now.ID == saved.ID && now.Datacenter == saved.Datacenter && now.RetryJoin == saved.RetryJoin &&
		slices.Equal(now.Servers, saved.Servers) && slices.Equal(now.Configured, saved.Configured) && maps.Equal(now.Names, saved.Names) &&
		now.ServedAt.Sub(saved.ServedAt).Abs() < servedInterval/2
	if c.restarting || same || len(c.servers.List()) == 0 {
		return nil
	}
	if err := now.write(c.cfg.Dir); err != nil {
		return err
	}
	c.saved = now
	return nil
}

// saveForRestart records the cluster that the next start joins. This process does not write knownFile again.
func (c *Client) saveForRestart(next *knownCluster) error {
	if c.cfg.Dir == "" {
		return nil
	}
	c.saving.Lock()
	defer c.saving.Unlock()
	err := next.write(c.cfg.Dir)
	c.restarting = c.restarting || err == nil
	return err
}
