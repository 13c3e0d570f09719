// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"cmp"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

const (
	minServers = 3
	maxServers = 5
	clusterID  = "5f1d3c52-0000-4000-8000-000000000001"
	dnsAddress = "127.0.0.1:8600"
)

// address is that of the server port. Host names are avoided because gossip would resolve them in the real DNS.
func (s *machine) address() string { return s.w.net.IP(s.name) + ":8300" }

func serverList(servers []*machine) (list []node.Server) {
	for _, s := range servers {
		list = append(list, node.Server{Name: s.identity().name, Address: s.address(), Voter: true})
	}
	return list
}

// identity returns the machine whose name and certificate this one uses.
func (s *machine) identity() *machine { return cmp.Or(s.original.Load(), s) }

func (s *machine) timeOfDay() time.Time { return time.Now().Add(time.Duration(s.clockError.Load())) }

func (s *machine) config(p *process) node.Config {
	s.mu.Lock()
	defer s.mu.Unlock()
	cfg := s.listedConfigLocked(p)
	if s.w.discovers() {
		s.configureDiscoveryLocked(&cfg)
	}
	if cfg.Gossip != nil {
		cfg.Gossip.ReconnectTimeout = s.w.config.ReconnectTimeout
	}
	return cfg
}

// listedConfigLocked returns the configuration of a node that has a list of all servers.
func (s *machine) listedConfigLocked(p *process) node.Config {
	c, id := &s.w.config, s.identity()
	cfg := node.Config{
		Cluster: "test", ClusterID: clusterID, Node: id.name, NodeID: "node-" + id.name, Security: id.security, Version: s.version(),
		AdvertiseAddress: s.address(), Network: p.port, ListenHTTP: p.port.Listen, TimeOfDay: s.timeOfDay, Issuer: id.issuer,
		Logger: &logger{Logger: hclog.NewNullLogger(), process: p},
	}
	if c.Gossip || c.Clients > 0 || c.Fleet > 0 || len(c.Expect) > 0 {
		cfg.Gossip = &node.Gossip{}
	}
	cfg.DNSAddress = dnsAddress
	cfg.ListenDNS = p.port.Listen
	if s.isClient() {
		for _, to := range s.mu.list {
			cfg.Gossip.Join = append(cfg.Gossip.Join, to.Address)
		}
		return cfg
	}
	cfg.Servers = s.mu.list
	cfg.LocateServers = c.Locate
	cfg.FindServers = len(c.Expect) > 0
	if id.index < len(c.Expect) {
		cfg.BootstrapExpect = c.Expect[id.index]
	}
	cfg.Disks = s.disks
	cfg.Timing = s.timing()
	cfg.Failover = s.failover()
	cfg.Locality = schedule.LocalityOf(s.name)
	cfg.LeaderPlacement.PreferredLocality = c.Preferred
	cfg.RaftLogStore.Backend = c.Backend
	cfg.RaftLogStore.WAL.SegmentSizeMB = 1 // the minimum, so that logs rotate
	if c.Verify {
		cfg.RaftLogStore.Verification = options.Verification{Enabled: true, Interval: "10s"}
	}
	for _, name := range c.Partitions() {
		cfg.Stores = append(cfg.Stores, node.Store{Path: s.storeDir(name)})
	}
	if c.Backups {
		cfg.Backup = options.Backup{Destination: "file://" + s.w.backupDir(), Interval: backupInterval.String(), RetainCount: 2}
	}
	return cfg
}

func (s *machine) failover() node.Failover {
	c := &s.w.config
	f := node.Failover{Mode: c.Failover()}
	if f.Mode == options.SideDisk {
		f.Path = s.sideDir()
	}
	switch {
	case !c.Side:
	case c.TinyJournal:
		f.JournalFileSize = 256 << 10
		f.JournalBudget = 4 << 20
	case c.FullLoad:
		f.JournalFileSize = 1 << 20
		f.JournalBudget = 64 << 20
	default:
		f.JournalFileSize = 128 << 10
	}
	return f
}

func (s *machine) timing() node.Timing {
	c := &s.w.config
	t := node.Timing{SnapshotThreshold: c.SnapshotThreshold, TrailingLogs: c.TrailingLogs, DemoteAfter: c.DemoteAfter}
	if s.index < len(c.Multipliers) {
		t.HeartbeatTimeout = time.Duration(c.Multipliers[s.index]) * time.Second
	}
	if c.SnapshotThreshold > 0 {
		t.SnapshotInterval = 5 * time.Second
	}
	if c.QuickAutopilot {
		t.ReplaceAfter = 3 * time.Second
		t.SettleFor = time.Second
	}
	return t
}

// scrubSetting is the value of storage.scrub_interval.
func (w *world) scrubSetting() string { return cmp.Or(w.config.Scrub, 24*time.Hour).String() }
