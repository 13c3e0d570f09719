// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package clientnode

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// knownFile, in the node's directory, has the cluster that the node last belonged to:
//
//	{"version": 1, "cluster_id": "…", "servers": ["10.0.0.2:8300"], "names": {"10.0.0.2:8300": "b"}, "configured": ["10.0.0.1:8300"],
//	 "retry_join_sha256": "…", "datacenter": "dc1", "served_at": "…", "moved": {"from": "…", "at": "…", "because": "…"}}
//
// It is replaced atomically. A damaged file is treated as missing, but a failed read prevents the start.
const knownFile = "known-cluster.json"

var knownState = statefile.File[knownCluster]{
	Name: knownFile, Encoding: statefile.CheckedLine,
	Version: 1, VersionOf: func(v *knownCluster) *int { return &v.Version },
}

// servedInterval is how often the file is written only to keep its ServedAt recent.
const servedInterval = 10 * time.Minute

// knownCluster is the content of knownFile.
type knownCluster struct {
	Version int    `json:"version"`
	ID      string `json:"cluster_id"`
	// Servers is the raft configuration. The members of gossip cannot replace it, because any node can claim to be a server there.
	Servers []string `json:"servers"`
	// Names has the node names of those servers, by address.
	Names map[string]string `json:"names,omitempty"`
	// Configured are the addresses that the node's configuration gave when it found that cluster, and RetryJoin is the digest of
	// the entries that they came from.
	Configured []string `json:"configured"`
	RetryJoin  string   `json:"retry_join_sha256,omitempty"`

	Datacenter string `json:"datacenter,omitempty"`
	// ServedAt is as in belonging.Former.
	ServedAt time.Time `json:"served_at,omitzero"`
	// Moved is the move that has brought the node to that cluster, or zero.
	Moved belonging.Move `json:"moved,omitzero"`
}

// wasRedirected reports whether an operator has changed retry_join, so that it has nothing in common with the addresses of the
// cluster. The addresses alone do not show that, because a host name or a cloud's tags may lead anywhere.
func (k *knownCluster) wasRedirected(configured []string, retryJoin string) bool {
	shared := slices.ContainsFunc(configured, func(address string) bool {
		return slices.Contains(k.Configured, address) || slices.Contains(k.Servers, address)
	})
	recorded := !k.ServedAt.IsZero() // a file of 0.6.0 has neither that time nor a digest
	return recorded && retryJoin != k.RetryJoin && len(configured) > 0 && !shared
}

// retryJoinDigest identifies the entries of retry_join, which may contain credentials. It is empty without entries.
func (c *Client) retryJoinDigest() string {
	entries := slices.Sorted(slices.Values(slices.Concat(c.cfg.Gossip.Join, c.cfg.Gossip.Entries)))
	if len(entries) == 0 {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(strings.Join(entries, "\n"))))
}

func readKnown(dir string) (knownCluster, error) {
	if dir == "" {
		return knownCluster{}, nil
	}
	k, _, err := knownState.Load(dir)
	return k, err
}

func (k knownCluster) write(dir string) error { return knownState.Save(dir, k) }
