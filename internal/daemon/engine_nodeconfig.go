// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

func nodeConfig(c *config.Config, version string, log hclog.Logger) node.Config {
	n := node.Config{
		Cluster: c.Cluster.Name, ClusterID: c.Cluster.ID, Node: c.Node, NodeID: c.NodeID, Datacenter: c.Datacenter,
		BindAddress: c.BindAddress, ServerPort: c.Ports.Server, HTTPPort: c.Ports.HTTP,
		HTTPAddress: c.HTTPAddress, HTTPHosts: c.HTTPHosts, AdvertiseAddress: c.ServerAddress(),
		RaftLogStore: c.RaftLogStore,
		Failover:     node.Failover{Mode: c.WALFailover.Mode, PrevPaths: c.WALFailover.PrevPaths},
		ConvertLog:   c.ConvertLog,
		Backup:       backupOf(c),
		ConfigHash:   c.Hash(), Version: version, Logger: log,
	}
	n.Timing.SnapshotThreshold, n.Timing.SnapshotInterval, n.Timing.TrailingLogs = c.Snapshots.Threshold, c.Snapshots.Interval, c.Snapshots.Trailing
	n.RetryWindow, n.Times = c.Times.Hold, httpapi.Times{SessionTTLMin: c.Times.SessionTTLMin, Wait: c.Times.Wait, MaxWait: c.Times.MaxWait}
	n.Restrictions, n.ConfigProblems = restrictionsOf(c), unenforcedKeys(c)
	n.TTLChecksOnly = c.Limits.ServerChecks == "ttl"
	n.LeaderPlacement, n.Options = c.LeaderPlacement, c.Options
	n.LoadBalancer = node.LoadBalancer{Address: c.LoadBalancer.Address, HealthPort: c.LoadBalancer.HealthPort}
	n.DisableHTTPFastPath = c.DisableHTTPFastPath
	n.Locality, n.DNSAddress, n.Domain = c.Locality, c.DNSAddress, c.Domain
	n.DNS = dnsOptions(c)
	n.Listeners, n.Timing.SettleFor = listenersOf(c), c.Times.Stabilization
	n.Timing.KeepDeadServers, n.ServersByNodeID = c.Times.KeepDeadServers, c.Defaults != config.HoldfastDefaults
	n.Timing.ElectSoleVoter = c.Defaults != config.HoldfastDefaults // Consul's test harness waits only 2 s for the API
	n.Definitions, n.ScriptChecks = definitionsOf(c), scriptChecksOf(c)
	n.Gossip = &node.Gossip{
		Key: c.Gossip.Key, JoinEvery: c.Gossip.JoinEvery, ReconnectTimeout: c.Gossip.ReconnectTimeout, RejoinAfterLeave: c.ServerRules.RejoinAfterLeave,
		AdvertiseReconnectTimeout: c.Gossip.AdvertiseReconnectTimeout,
	}
	if c.Times.Raft > 1 { // the election and lease timeouts are derived from it
		n.Timing.HeartbeatTimeout = time.Duration(c.Times.Raft) * time.Second
	}
	if c.TLS != nil {
		n.HTTPSAddress = c.TLS.HTTPSAddress
	}
	if c.SideDisk != nil && c.WALFailover.Mode == node.FailoverSideDisk {
		n.Failover.Path = c.SideDisk.Path
	}
	for _, s := range c.Stores {
		n.Stores = append(n.Stores, node.Store{Path: s.Path, ID: c.StoreIDs[s.Path], Attrs: s.Attrs})
	}
	n.Servers = serversOf(c)
	return n
}

func backupOf(c *config.Config) options.Backup {
	if c.Backup == nil {
		return options.Backup{}
	}
	return *c.Backup
}

func serversOf(c *config.Config) (all []node.Server) {
	for _, s := range c.Servers {
		all = append(all, node.Server{Name: s.Name, Address: s.Address, Voter: s.Voter})
	}
	return all
}

// maxSyncVariable sets the default of storage.max_sync_duration. It is CockroachDB's environment variable with
// Holdfast's prefix.
const maxSyncVariable = "HOLDFAST_ENGINE_MAX_SYNC_DURATION_DEFAULT"

func maxSyncDefault(env *command.Env) (time.Duration, error) {
	v := env.Getenv(maxSyncVariable)
	if v == "" {
		return 0, nil
	}
	d, err := kv.ParseSetting(kv.SettingMaxSyncDuration, v)
	if err != nil {
		return 0, &agentapi.Error{What: "an environment variable is invalid", Why: fmt.Sprintf("%s = %q: %v", maxSyncVariable, v, err),
			Next: "Set it to a duration such as 40s, or unset it.", Field: maxSyncVariable}
	}
	return d, nil
}
