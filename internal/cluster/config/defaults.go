// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Defaults for Compute Engine machines.
const (
	Image    = "projects/debian-cloud/global/images/family/debian-12"
	User     = "ops"
	DiskType = "pd-balanced"
)

// HTTPSPort is the default port of the HTTP API over TLS.
const HTTPSPort = 8501

// New returns a configuration with all defaults set.
func New() Cluster {
	c := Cluster{
		Ports: Ports{Server: 8300, HTTP: 8500, HTTPS: new(int64(HTTPSPort))}, Stores: make([]Store, 1),
		SideDisk: Disk{SizeGB: spec.MinSideDiskGB}, RaftLogStore: agentapi.RaftLogStore{}.WithDefaults(), WALFailover: Failover{Mode: spec.Disabled},
		Log: Log{Level: "info"}, Server: Server{SkipLeaveOnInterrupt: true, RejoinAfterLeave: true}, DeletionProtection: true,
	}
	c.Stores[0].SetDefaults()
	return c
}

// SetDefaults resets s to the defaults.
func (s *Store) SetDefaults() { *s = Store{Disk: Disk{SizeGB: 10}, FileSystem: spec.Ext4} }

// SetDefaults resets n to the defaults.
func (n *Node) SetDefaults() { *n = Node{Voter: true} }

// SetDefaults resets s to the defaults.
func (s *SSH) SetDefaults() { *s = SSH{Port: 22} }

// SetDefaults resets g to the defaults.
func (g *GCE) SetDefaults() { *g = GCE{Image: Image, User: User} }

// SetDefaults resets b to the defaults.
func (b *Backup) SetDefaults() {
	*b = Backup{Interval: options.DefaultBackupInterval, RetainCount: options.DefaultRetainCount}
}

// SetDefaults resets b to the defaults.
func (b *Buffering) SetDefaults() { *b = Buffering(agentapi.DefaultBuffering) }
