// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checked"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// knownFile, in the node's directory, has the cluster that the node last belonged to:
//
//	{"version": 1, "cluster_id": "…", "servers": ["10.0.0.2:8300"], "names": {"10.0.0.2:8300": "b"}, "configured": ["10.0.0.1:8300"]}
//
// It is replaced atomically. A damaged file is treated as missing.
const knownFile = "known-cluster.json"

const knownVersion = 1

// knownCluster is the content of knownFile.
type knownCluster struct {
	Version int    `json:"version"`
	ID      string `json:"cluster_id"`
	// Servers is the raft configuration. The members of gossip cannot replace it, because any node can claim to be a server there.
	Servers []string `json:"servers"`
	// Names has the node names of those servers, by address.
	Names map[string]string `json:"names,omitempty"`
	// Configured are the addresses that the node's configuration gave when it found that cluster. It is empty if their lookup
	// failed then, so that a later start prefers a cluster at the configured addresses.
	Configured []string `json:"configured"`
}

// wasRedirected reports whether the configured addresses have nothing in common with those that led to the cluster. An operator may
// then have moved the node to another cluster on purpose.
func (k *knownCluster) wasRedirected(configured []string) bool {
	shared := slices.ContainsFunc(configured, func(address string) bool {
		return slices.Contains(k.Configured, address) || slices.Contains(k.Servers, address)
	})
	return len(configured) > 0 && !shared
}

func readKnown(dir string) (knownCluster, error) {
	if dir == "" {
		return knownCluster{}, nil
	}
	name := filepath.Join(dir, knownFile)
	text, err := vfs.OS{}.ReadFile(name)
	if errors.Is(err, fs.ErrNotExist) {
		return knownCluster{}, nil
	}
	if err != nil {
		return knownCluster{}, err
	}
	var k knownCluster
	if err := checked.Unmarshal(text, &k); err != nil {
		return knownCluster{}, fmt.Errorf("%s: %w", name, err)
	}
	if k.Version != knownVersion {
		return knownCluster{}, fmt.Errorf("%s has version %d, but this binary supports %d", name, k.Version, knownVersion)
	}
	return k, nil
}

func (k knownCluster) write(dir string) error {
	k.Version = knownVersion
	text, err := checked.Marshal(k)
	if err != nil {
		return err
	}
	return vfs.WriteFileAtomic(vfs.OS{}, filepath.Join(dir, knownFile), append(text, '\n'))
}

// rememberServers keeps knownFile current until the node stops.
func (c *Client) rememberServers(configured []string) {
	saved := c.known
	for {
		var retry <-chan time.Time
		now := knownCluster{ID: c.front.Mux().ClusterID(), Servers: c.servers.List(), Names: c.knownNames(), Configured: configured}
		same := now.ID == saved.ID && slices.Equal(now.Servers, saved.Servers) && slices.Equal(now.Configured, saved.Configured)
		same = same && maps.Equal(now.Names, saved.Names)
		if len(now.Servers) > 0 && !same {
			if err := now.write(c.cfg.Dir); err != nil {
				c.log.Warn("cannot save the list of servers: after a restart, this node needs a server of retry_join", "error", err)
				retry = time.After(saveRetry)
			} else {
				saved = now
			}
		}
		select {
		case <-c.listChanged:
		case <-retry:
		case <-c.ctx.Done():
			return
		}
	}
}

// rememberSuccessor records the cluster that has replaced the node's, so that the next start does not wait for the former one again.
func (c *Client) rememberSuccessor(id string, configured []string) {
	if c.cfg.Dir == "" {
		return
	}
	next := knownCluster{ID: id, Servers: c.withKnownServers(nil), Names: c.knownNames(), Configured: slices.Sorted(slices.Values(configured))}
	if err := next.write(c.cfg.Dir); err != nil {
		c.log.Warn("cannot save the ID of the new cluster: the next start first looks for the former one", "error", err)
	}
}
