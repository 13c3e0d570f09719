// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/conversion"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/hostinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Settings implements wiring.Server.
func (n *Node) Settings() api.Settings {
	defaults := n.stores.DefaultSettings()
	maps.Copy(defaults, n.autopilot().Settings())
	return contract.SettingsOf(n.partitions[0].State().Settings(), defaults)
}

// Stores implements wiring.Server. It takes no lock that is held during I/O.
func (n *Node) Stores() api.NodeStores {
	out := api.NodeStores{
		Node: n.cfg.Node, NodeID: n.cfg.NodeID, Cluster: n.cfg.Cluster, ClusterID: n.cfg.ClusterID,
		Version: n.cfg.Version, StartedAt: n.started, ConfigHash: n.cfg.ConfigHash, Datacenter: n.cfg.Datacenter, Origin: n.clusterOrigin(),
		Problems: n.problems(time.Now()), Backup: n.backups.Status(), SetupPending: n.setup.Pending(), LoadBalancer: n.front.BalancerStatus(),
		Data: n.quota.Usage(), History: n.timeline.Incidents(), Unauthenticated: n.front.Unauthenticated(), Views: n.views.Status(),
	}
	out.Uncertified = n.front.Uncertified()
	out.HostAgent = n.cfg.HasAgent
	out.Replicas = n.replicas()
	out.Authority = n.authority.Status()
	if n.cfg.RunningConfig != nil {
		active := n.activeSettings(n.partitions[0].Replica).Set
		out.Config = withVariables(n.cfg.RunningConfig(), active, n.stores.DefaultSettings(), n.cfg.Failover.Mode != options.Disabled)
	}
	for _, p := range n.partitions {
		s := p.Log().Report()
		s.Partitions, s.Verification = []api.Partition{p.hashes.Annotate(p.members.Report())}, p.Verification()
		s.Partitions[0].Placement = p.placer.Status()
		s.Partitions[0].KVHistory = p.history.Status()
		s.Integrity = p.integrity.Status()
		s.Condition = p.Condition()
		out.Departures = append(out.Departures, p.placer.Departures()...)
		out.Stores = append(out.Stores, s)
	}
	return out
}

// withVariables adds to a report the cluster settings whose value on this server comes from its environment. set has the
// settings of the cluster, and defaults those of this server.
func withVariables(c *api.RunningConfig, set, defaults map[string]string, failover bool) *api.RunningConfig {
	for _, s := range settings.All {
		if _, isSet := set[s.Name]; c == nil || s.Variable == "" || isSet || defaults[s.Name] == s.Default(failover) {
			continue
		}
		more := &api.RunningConfig{
			Files:   c.Files,
			Values:  map[string]string{s.Name: defaults[s.Name]},
			Sources: map[string]string{s.Name: api.VariableSource + s.Variable},
		}
		maps.Copy(more.Values, c.Values)
		maps.Copy(more.Sources, c.Sources)
		c = more
	}
	return c
}

// replicas returns the servers of the default partition if this one leads it. Only a leader knows how far a server that is
// down has come.
func (n *Node) replicas() (all []api.Replica) {
	config, err := n.partitions[0].Configuration()
	leads := slices.ContainsFunc(config.Servers, func(s api.RaftServer) bool { return s.Leader && s.Node == n.cfg.Node })
	if err != nil || !leads {
		return nil
	}
	for _, s := range config.Servers {
		all = append(all, api.Replica{Node: s.Node, Voter: s.Voter, LastIndex: s.LastIndex})
	}
	return all
}

// problems returns the node's problems and the limits that it is approaching, for the status. It reads memory only.
func (n *Node) problems(now time.Time) (found []api.Problem) {
	add := func(kind health.Kind, problems ...*api.Problem) {
		for _, p := range problems {
			if p != nil {
				found = append(found, *p)
				found[len(found)-1].Kind = cmp.Or(p.Kind, string(kind))
			}
		}
	}
	var placement *api.Problem // the partitions have the same servers, except briefly
	for _, p := range n.partitions {
		for _, difference := range p.hashes.Problems() {
			add(health.Diverged, &difference)
		}
		add(health.Other, p.Log().Problem(), p.members.Problem())
		add(health.DiskFull, cmp.Or(p.DiskFull(), p.MajorityFull()))
		found = append(found, p.integrity.Problems()...)
		placement = cmp.Or(placement, p.members.PlacementProblem())
	}
	add(health.PartialPartition, n.front.Mux().Problems()...)
	add(health.DuplicateServer, n.front.Mux().Duplicates()...)
	add(health.ClockSkew, n.front.Mux().ClockProblem())
	add(health.DataQuota, n.quota.Problem())
	add(health.PrefixQuota, n.quota.PrefixProblem())
	add(health.Placement, placement)
	add(health.PreferredLocality, n.partitions[0].placer.Problem())
	found = append(found, n.front.Problems(now)...)
	found = append(found, n.differences.Problems()...)
	found = append(found, n.claimProblems(now)...)
	if n.services != nil {
		found = append(found, n.services.Problems()...)
	}
	enabled, _ := n.access.On()
	add(health.Unenforced, n.access.Problem(), n.front.ACLProblem(enabled))
	add(health.Services, n.access.RefusalsProblem())
	if p := n.partitions[0]; p.LeaderInfo().Self { // the settings are the same on all servers
		add(health.LenientDefault, conversion.Problem(p.State().Settings()))
		add(health.ReadableSecrets, n.access.SecretsProblem())
		add(health.Credential, n.access.MethodsProblem(now))
		add(health.TokenEnding, n.access.TokensProblem(now))
		add(health.Revoked, n.front.RevocationsProblem())
	}
	add(health.Certificate, n.authority.Problem(), n.authority.KeyProblem(), n.authority.Weakness())
	add(health.Backup, n.backups.Problem())
	add(health.BackupRetention, n.backups.RetentionProblem())
	add(health.SetupPending, n.setup.Problem())
	add(health.Migrating, n.migration.Problem())
	add(health.Moving, n.migration.MoveProblem())
	return found
}

// PrefixSizes returns the data of the key prefixes that have a quota, and of the top largest first segments.
func (n *Node) PrefixSizes(top int) []api.PrefixUsage { return n.quota.Prefixes(top) }

// Waiting returns the number of blocking queries on this node.
func (n *Node) Waiting() int {
	all := 0
	for _, p := range n.partitions {
		all += p.State().Waiting()
	}
	return all
}

// Ready implements wiring.Server.
func (n *Node) Ready() error {
	if n.leaving.Load() {
		return fmt.Errorf("%w: it is leaving the cluster", contract.ErrNotReady)
	}
	return cmp.Or(n.setup.Err(), n.partitionsReady())
}

func (n *Node) partitionsReady() error {
	for _, p := range n.partitions {
		if err := p.Ready(); err != nil {
			return err
		}
	}
	return nil
}

// PeerContact implements console.Source.
func (n *Node) PeerContact(partition, server string) time.Time {
	p, err := n.partition(partition)
	if err != nil || !p.LeaderInfo().Self {
		return time.Time{}
	}
	return p.Transport().Ack(raft.ServerID(server)).Sent
}

// Host implements wiring.Server. It reads only the kernel's memory, so it works while every disk hangs.
func (n *Node) Host() agenthttp.Host {
	total, free := n.partitions[0].Log().Size()
	return hostinfo.Describe(n.cfg.Stores[0].Path, total, free)
}

// measure sets the gauges, and compares raft's servers with gossip's. It reads memory only, so it continues while every disk hangs.
func (n *Node) measure(now time.Time) {
	n.backups.Measure()
	n.quota.Measure()
	n.front.Usage().Prefixes().SetQuotas(n.quota.Prefixes(0))
	n.front.SetDataSize(n.quota.Usage().Bytes)
	telemetry.Process().Gauge("peer.failed_links").Set(float64(len(n.front.Mux().Problems())))
	report := n.Stores()
	telemetry.Process().Gauge("peer.departures").Set(float64(len(report.Departures)))
	n.observe(now, &report)
	if metrics := telemetry.Process(); metrics.FollowsConsul() {
		n.measureAutopilot(metrics)
		metrics.Gauge("rpc.queries_blocking").Set(float64(n.Waiting()))
	}
	for _, p := range n.partitions {
		p.Log().Measure(p.Condition())
		p.hashes.Measure()
		p.integrity.Measure()
		p.history.Measure()
		telemetry.Process().Gauge("server.ready", telemetry.Label{Name: "partition", Value: p.Name()}).SetBool(p.Ready() == nil)
	}
	if config, err := n.partitions[0].Configuration(); err == nil && n.Gossip() != nil {
		n.differences.Compare(config, n.Gossip(), now)
	}
}

// measureAutopilot sets the gauges of Consul's alerts. Every server has them, so that they also fire without a leader.
func (n *Node) measureAutopilot(metrics *telemetry.Sink) {
	first := n.partitions[0]
	leader := first.LeaderInfo()
	var servers []contract.Member
	if leader.Addr != "" {
		known, _, _ := first.members.Members(context.Background(), contract.Stale) // a stale read neither waits nor fails
		for _, m := range known.Servers {
			if !leader.Self && m.Voter { // followers are not notified of volatile fields, but of a promotion
				m.Healthy = m.Alive
			}
			servers = append(servers, m)
		}
	}
	metrics.Gauge("server.isLeader").SetBool(leader.Self)
	metrics.Gauge("autopilot.healthy").SetBool(contract.AllHealthy(servers))
	metrics.Gauge("autopilot.failure_tolerance").Set(float64(contract.Tolerance(servers)))
	// Prometheus sees the first election as an increase only if the counters existed before it.
	metrics.Counter("raft.state.candidate")
	metrics.Counter("raft.state.leader")
}

// newSurveyor returns the source of /_status/cluster.
func (n *Node) newSurveyor() *clusterstatus.Surveyor {
	return clusterstatus.New(clusterstatus.Config{Self: n.Stores, Servers: n.surveyed, Dial: func(ctx context.Context, s contract.Server) (net.Conn, error) {
		return n.front.Mux().Dial(ctx, peernet.Peer{ID: s.Name, Addr: s.Address}, peernet.Route{Kind: peernet.KindAPI})
	}})
}

// surveyed returns the servers in raft's configuration, or the configured ones until there is one.
func (n *Node) surveyed() (all []contract.Server) {
	first := n.partitions[0]
	config, err := first.Configuration()
	if err != nil || len(config.Servers) == 0 {
		return first.members.Servers()
	}
	for _, s := range config.Servers {
		all = append(all, contract.Server{Name: s.Node, Address: s.Address, Voter: s.Voter})
	}
	return all
}
