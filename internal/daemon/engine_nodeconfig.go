// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"crypto/tls"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/memlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/bytesize"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func nodeConfig(c *engineconfig.Config, version string, log hclog.Logger) node.Config {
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
	n.RetryWindow, n.Times = c.Times.Hold, node.Times{SessionTTLMin: c.Times.SessionTTLMin, Wait: c.Times.Wait, MaxWait: c.Times.MaxWait}
	n.Restrictions, n.ConfigProblems = restrictionsOf(c), append(unenforcedKeys(c), problemsOf(c.Review.Admitted)...)
	n.ConfigProblems = append(n.ConfigProblems, c.Missed...)
	for _, u := range c.Unfederated {
		n.ConfigProblems = append(n.ConfigProblems, api.Problem{Kind: string(health.Other), What: u.Key + " has no effect", Why: u.Why, Next: u.Next})
	}
	n.TTLChecksOnly = c.Limits.ServerChecks == "ttl"
	n.LeaderPlacement, n.Options = c.LeaderPlacement, c.Options
	n.Options.ConsulAgent = c.ConsulAgent.Dialable()
	n.LoadBalancer = node.LoadBalancer{Address: c.LoadBalancer.Address, HealthPort: c.LoadBalancer.HealthPort}
	n.DisableHTTPFastPath = c.DisableHTTPFastPath
	n.Locality, n.DNSAddress, n.Domain = c.Locality, c.DNSAddress, c.Domain
	n.DNS = dnsOptions(c)
	n.Listeners, n.Timing.SettleFor = listenersOf(c), c.Times.Stabilization
	n.Timing.KeepDeadServers, n.ServersByNodeID = c.Times.KeepDeadServers, c.Defaults != engineconfig.HoldfastDefaults
	n.Timing.MinVoters = c.Times.MinVoters
	n.Timing.ElectSoleVoter = true // the API opens after the election
	n.Definitions, n.ScriptChecks = definitionsOf(c), scriptChecksOf(c)
	n.Gossip = &node.Gossip{
		Key: c.Gossip.Key, JoinEvery: c.Gossip.JoinEvery, ReconnectTimeout: c.Gossip.ReconnectTimeout, RejoinAfterLeave: c.ServerRules.RejoinAfterLeave,
		AdvertiseReconnectTimeout: c.Gossip.AdvertiseReconnectTimeout,
		AcceptUnencrypted:         c.Gossip.AcceptUnencrypted, SendUnencrypted: c.Gossip.SendUnencrypted, SparesServerPort: c.Gossip.SparesServerPort,
	}
	if c.Times.Raft > 1 { // the election and lease timeouts are derived from it
		n.Timing.HeartbeatTimeout = time.Duration(c.Times.Raft) * time.Second
	}
	if c.TLS != nil {
		n.HTTPSAddress = c.TLS.HTTPSAddress
		n.Gossip.BacksCertificates = c.TLS.Rules.Peers.UnnamedClients // a new node of the profile consul
	}
	if c.SideDisk != nil && c.WALFailover.Mode == options.SideDisk {
		n.Failover.Path = c.SideDisk.Path
	}
	// A host agent does not pass on a side disk that is not in use, but every platform creates one.
	n.HasAgent = hasAgent(c)
	n.Failover.SpareDisk = hasAgent(c) || len(c.Stores) > 1
	for _, s := range c.Stores {
		n.Stores = append(n.Stores, node.Store{Path: s.Path, ID: c.StoreIDs[s.Path], Attrs: s.Attrs})
	}
	n.Servers = serversOf(c)
	return n
}

func backupOf(c *engineconfig.Config) options.Backup {
	if c.Backup == nil {
		return options.Backup{}
	}
	return *c.Backup
}

func serversOf(c *engineconfig.Config) (all []node.Server) {
	for _, s := range c.Servers {
		all = append(all, node.Server{Name: s.Name, Address: s.Address, Voter: s.Voter})
	}
	return all
}

func maxSyncDefault(env *command.Env) (time.Duration, error) {
	v := env.Getenv(settings.MaxSyncVariable)
	if v == "" {
		return 0, nil
	}
	d, err := kv.ParseSetting(settings.MaxSyncDuration, v)
	if err != nil {
		return 0, &problem.Cause{What: "an environment variable is invalid", Why: fmt.Sprintf("%s = %q: %v", settings.MaxSyncVariable, v, err),
			Next: "Set it to a duration such as 40s, or unset it.", Field: settings.MaxSyncVariable}
	}
	return d, nil
}

// datacenters converts the configuration of other datacenters, and loads their client certificates.
func datacenters(all []engineconfig.OtherDatacenter) (out []node.Datacenter, err error) {
	for _, d := range all {
		to := node.Datacenter{Name: d.Name, Addresses: d.Addresses}
		if d.CAFile != "" || d.CertFile != "" || d.KeyFile != "" {
			b, err := pki.Scope{}.Load(pki.Paths{CA: d.CAFile, Cert: d.CertFile, Key: d.KeyFile}, pki.Identity{}, time.Now())
			if err != nil {
				return nil, &problem.Cause{What: "the configuration is refused", Why: fmt.Sprintf("other_datacenters %q: %v", d.Name, err),
					Next: "Set ca_file, cert_file and key_file to client credentials of that cluster: run holdfast cert create-client there.", Field: "other_datacenters"}
			}
			to.TLS = &tls.Config{MinVersion: tls.VersionTLS13, RootCAs: b.Pool(), Certificates: []tls.Certificate{b.Certificate()}}
		}
		out = append(out, to)
	}
	return out, nil
}

// dnsOptions converts dns_config, recursors and alt_domain for the engine.
func dnsOptions(c *engineconfig.Config) node.DNSOptions {
	duration := func(text string) time.Duration {
		d, _ := time.ParseDuration(text) // validated; 0 if it is not set
		return d
	}
	is := func(b *bool, value bool) bool { return b != nil && *b == value }
	seconds := func(n int) time.Duration { return time.Duration(n) * time.Second }
	d := &c.DNSConfig
	o := node.DNSOptions{
		AltDomain: c.AltDomain, Recursors: c.Recursors, RecursorTimeout: duration(d.RecursorTimeout), RandomRecursors: d.RecursorStrategy == "random",
		NodeTTL: duration(d.NodeTTL), ServiceTTL: map[string]time.Duration{}, OnlyPassing: is(d.OnlyPassing, true),
		UDPAnswerLimit: d.UDPAnswerLimit, EnableTruncate: is(d.EnableTruncate, true), ARecordLimit: d.ARecordLimit,
		DisableCompression: is(d.DisableCompression, true), OmitNodeMeta: is(d.NodeMetaTXT, false),
		DisableCache: is(d.UseCache, false), CacheMaxAge: duration(d.CacheMaxAge),
	}
	o.Freshness.Leader, o.Freshness.MaxStale = is(d.AllowStale, false), duration(d.MaxStale)
	o.SOA.Refresh, o.SOA.Retry, o.SOA.Expire, o.SOA.MinTTL = seconds(d.SOA.Refresh), seconds(d.SOA.Retry), seconds(d.SOA.Expire), seconds(d.SOA.MinTTL)
	for service, ttl := range d.ServiceTTL {
		o.ServiceTTL[service] = duration(ttl)
	}
	return o
}

// configuredMemory is the source of a limit that the configuration sets.
const configuredMemory memlimit.Source = "limits.memory"

// leastShare is the least memory that a server assumes when it shares a machine.
const leastShare = 512 << 20

// memoryOf returns the memory that an engine may use. Servers with loopback addresses are all on this machine, and each
// has a copy of the data, so they divide its memory.
func memoryOf(spec *agentapi.Spec, detected memlimit.Limit) memlimit.Limit {
	if size, err := bytesize.Parse(spec.Limits.Memory); err == nil {
		return memlimit.Limit{Bytes: size, Source: configuredMemory}
	}
	var local int64
	for _, s := range spec.Servers {
		if address, err := netip.ParseAddrPort(s.Address); err == nil && address.Addr().IsLoopback() {
			local++
		}
	}
	if detected.Source == memlimit.Machine && local > 1 {
		detected.Bytes = max(detected.Bytes/local, min(detected.Bytes, leastShare))
	}
	return detected
}

// limitsOf converts a validated limits block.
func limitsOf(l options.Limits, memory int64) node.Limits {
	out := node.Limits{Memory: memory, MaxConns: l.HTTPMaxConns, MaxConnsPerClient: l.HTTPMaxConnsPerClient}
	out.DataQuota, _ = bytesize.Parse(l.DataQuota)             // 0 if it is omitted
	out.BodyTimeout, _ = time.ParseDuration(l.HTTPBodyTimeout) // likewise
	if r := l.RequestLimits; r.Mode == options.EnforcingMode || r.Mode == options.PermissiveMode {
		out.Read, out.Write = node.Rate{Total: r.ReadRate, PerClient: r.ClientReadRate}, node.Rate{Total: r.WriteRate, PerClient: r.ClientWriteRate}
		out.Permissive = r.Mode == options.PermissiveMode
	}
	return out.WithDefaults()
}

func restrictionsOf(c *engineconfig.Config) node.Restrictions {
	a := &c.Access
	return node.Restrictions{
		BlockedPaths: a.BlockedPaths, WritesFrom: a.WritesFrom, FilterMaxCost: c.Limits.FilterMaxCost, EnableDebug: a.EnableDebug, DisableCache: a.DisableCache,
		ACL: node.ACLConfig{
			Enabled: a.ACLs, Deny: a.Deny, DenyWhenDown: a.DenyWhenDown,
			InitialManagementToken: a.Tokens.InitialManagement, DefaultToken: a.Tokens.Default, DNSToken: a.Tokens.DNS, RecoveryToken: a.Tokens.AgentRecovery,
			AgentToken: a.Tokens.Agent, RegistrationToken: a.Tokens.Registration, PersistTokens: a.PersistTokens, EnableKeyListPolicy: a.KeyListPolicy,
			DeclaredDNSToken: a.DeclaredDNSToken,
		},
	}
}

// unenforcedKeys describes the security keys that an engine on loopback starts without.
func unenforcedKeys(c *engineconfig.Config) (all []api.Problem) {
	for _, u := range c.Unenforced {
		all = append(all, api.Problem{Kind: string(health.Unenforced), What: "the security setting " + u.Key + " is not enforced", Why: u.Why, Next: u.Next})
	}
	return all
}

func problemsOf(weaknesses []profile.Weakness) (all []api.Problem) {
	for _, w := range weaknesses {
		all = append(all, w.Problem())
	}
	return all
}
