// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Config applies the defaults to f and validates the result.
func (f *File) Config() (*Config, error) {
	c := f.newConfig()
	// Each step may use what the earlier ones have set.
	for _, step := range []struct {
		role role
		run  func(*Config) error
	}{
		{clientsOnly, f.checkClientBootstrap},
		{allNodes, infallible(f.omitTooSmall)},
		{allNodes, f.findAddresses},
		{allNodes, f.consulDefaults},
		{serversOnly, f.serverSpec},
		{serversOnly, f.servers},
		{serversOnly, f.serverIdentity},
		{clientsOnly, f.clientSpec},
		{clientsOnly, f.clientJoin},
		{allNodes, f.listeners},
		{serversOnly, f.snapshots},
		{allNodes, f.times},
		{serversOnly, f.locality},
		{allNodes, f.limits},
		{allNodes, f.dnsOptions},
		{allNodes, f.loadBalancer},
		{serversOnly, f.datacenters},
		{allNodes, infallible(f.wan)},
		{serversOnly, infallible(f.leaderPlacement)},
		{allNodes, f.applyOptions},
		{allNodes, f.consulAgent},
		{allNodes, infallible(f.gossip)},
		{serversOnly, infallible(f.warnAboutDeadServers)},
		{allNodes, f.security},
	} {
		if step.role.whyIgnored(f.isClient()) != "" {
			continue
		}
		if err := step.run(c); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func infallible(step func(*Config)) func(*Config) error {
	return func(c *Config) error {
		step(c)
		return nil
	}
}

// newConfig returns the settings that need no validation, and the table's reasons for ignoring keys on this node.
func (f *File) newConfig() *Config {
	c := &Config{
		Review:              profile.Review{Profile: f.Profile()},
		Datacenter:          f.Datacenter,
		LogConfigFile:       f.LogConfigFile,
		EnableSyslog:        f.EnableSyslog,
		SyslogFacility:      f.SyslogFacility,
		Definitions:         f.Definitions,
		NodeMeta:            f.NodeMeta,
		PIDFile:             f.PIDFile,
		Defaults:            f.Defaults,
		ScriptChecks:        f.EnableScriptChecks,
		LocalScriptChecks:   f.EnableLocalScriptChecks,
		DisableHTTPFastPath: f.Performance.HTTPFastPath != nil && !*f.Performance.HTTPFastPath,
	}
	if !f.EnableSyslog {
		c.ignore("enable_syslog is not true", "syslog_facility")
	}
	for _, r := range table().rows {
		if why := cmp.Or(r.ignored, r.role.whyIgnored(f.isClient())); why != "" {
			c.ignore(why, r.name)
		}
	}
	return c
}

// nodeSpec returns the part of the spec that both roles have, without defaults.
func (f *File) nodeSpec() *agentapi.Spec {
	return &agentapi.Spec{
		Cluster:     agentapi.Cluster{Name: f.Cluster.Name, ID: f.Cluster.ID},
		Node:        f.NodeName,
		BindAddress: f.BindAddr,
		Ports:       agentapi.Ports{Server: f.Ports.Server, HTTP: max(f.Ports.HTTP, 0)},
		HTTPHosts:   f.HTTPHosts,
		Log:         agentapi.Log{Level: logLevel(f.LogLevel)},
		ServerRules: agentapi.ServerRules{SkipLeaveOnInterrupt: f.SkipLeaveOnInterrupt, RejoinAfterLeave: f.RejoinAfterLeave},
	}
}

// serverSpec sets the spec of a server, without the list of servers.
func (f *File) serverSpec(c *Config) error {
	failover, side, err := ParseFailover(f.WALFailover)
	if err != nil {
		return err
	}
	s := f.nodeSpec()
	s.Cluster.Name = cmp.Or(f.Cluster.Name, clusterName(f.Datacenter), "holdfast")
	s.WALFailover = failover
	s.SideDisk = side
	s.RaftLogStore = f.RaftLogStore
	s.Backup = f.Backup
	s.ServerRules.LeaveOnTerminate = f.LeaveOnTerminate
	s.ServerRules.LeaveOnInterrupt = f.LeaveOnInterrupt

	c.ConvertLog = f.ConvertLog
	c.StoreIDs = map[string]string{}
	for _, st := range f.Stores {
		s.Stores = append(s.Stores, agentapi.StoreSpec{Path: st.Path, Attrs: st.Attrs})
		if st.ID != "" {
			c.StoreIDs[st.Path] = st.ID
		}
	}
	if len(s.Stores) > 0 {
		c.ignore("stores is set", "data_dir")
	} else if f.DataDir != "" {
		s.Stores = []agentapi.StoreSpec{{Path: f.DataDir}}
	}
	c.Spec = s.WithDefaults()
	return nil
}

// serverIdentity derives the IDs that are not configured, and validates the spec, which is then complete.
func (f *File) serverIdentity(c *Config) error {
	if c.Cluster.ID == "" {
		c.Cluster.ID = derivedID(c.Spec)
		c.DerivedID = true
	}
	c.NodeID = cmp.Or(f.NodeID, NodeID(c.Cluster.ID, c.Node))
	if f.secured() || f.mayExpose() {
		return f.withConfigKeys(c.ValidateSecured())
	}
	return f.withConfigKeys(c.Validate())
}

// leaderPlacement copies the block, which applyOptions validates.
func (f *File) leaderPlacement(c *Config) { c.LeaderPlacement = f.LeaderPlacement }
