// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package imported

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// ClusterAttributes returns the configurable attributes of a cluster at where, except for its options, settings and protection.
func (f *Config) ClusterAttributes(where spec.Location) map[string]any {
	d, all := f.Cluster, map[string]any{}
	all["name"] = d.Name
	all["location"] = where.Where(func(name string) bool { return !d.Nodes[name].Client }).String()
	switch {
	case where.Project != "":
		all["gce"] = f.gce
	case where.Machines != nil:
		all["ssh"] = f.ssh
	default:
		all["local"] = config.Local{Directory: where.Directory}
	}
	all["nodes"] = f.nodes
	all["ports"] = config.Ports{Server: int64(d.Ports.Server), HTTP: int64(d.Ports.HTTP), HTTPS: new(int64(cmp.Or(d.Ports.HTTPS, 8501))), DNS: nonDefault(int64(d.Ports.DNS), 0)}
	if len(d.HTTPHosts) > 0 {
		all["http_hosts"] = d.HTTPHosts
	}
	if d.Backup != nil {
		all["backup"] = config.BackupOf(*d.Backup)
	}
	if t := d.TLS; t != nil && (!config.ImpliesTLS(where) || len(t.Hosts) > 0 || t.Rotation != "" || d.CARotation != "") {
		all["tls"] = config.TLS{Hosts: t.Hosts, CertificateRotation: nonDefault(t.Rotation, ""), CARotation: nonDefault(d.CARotation, "")}
	}
	if len(d.Provision) > 0 {
		var done []steps.OnNode
		for _, s := range d.Provision {
			done = append(done, steps.Of(s))
		}
		all["provision"] = done
		all["provision_sha256"] = steps.Sums(d.Provision)
	}
	var stores []config.Store
	for i, s := range d.Stores {
		stores = append(stores, config.Store{Disk: f.disk(i), FileSystem: s.FileSystem, Attrs: s.Attrs})
	}
	all["stores"] = stores
	all["side_disk"] = f.side()
	all["raft_logstore"] = f.log
	all["wal_failover"] = config.Failover{Mode: d.FailoverMode}
	all["log"] = config.LogOf(d.Log)
	all["server"] = config.Server{LeaveOnTerminate: d.ServerRules.LeaveOnTerminate, SkipLeaveOnInterrupt: !d.ServerRules.LeaveOnInterrupt, RejoinAfterLeave: d.ServerRules.RejoinAfterLeave}
	return all
}

// PoolAttributes returns the values that an imported pool shares with the schema of a cluster, except for the options.
func (f *Config) PoolAttributes() map[string]any {
	rules := f.ServerRules
	all := map[string]any{"name": f.Name, "nodes": f.nodes, "log": config.LogOf(f.Log), "http_hosts": f.HTTPHosts,
		"server": config.Server{LeaveOnTerminate: rules.LeaveOnTerminate, SkipLeaveOnInterrupt: !rules.LeaveOnInterrupt, RejoinAfterLeave: rules.RejoinAfterLeave}}
	if f.Location.Project != "" {
		all["gce"] = f.gce
	}
	if f.Location.Machines != nil {
		all["ssh"] = f.ssh
	}
	if f.Ports.DNS != 0 {
		all["ports"] = config.Ports{DNS: new(int64(f.Ports.DNS))}
	}
	if t := f.TLS; t != nil && (len(t.Hosts) > 0 || t.Rotation != "") {
		all["tls"] = config.TLS{Hosts: t.Hosts, CertificateRotation: nonDefault(t.Rotation, "")}
	}
	var done []steps.OnNode
	for _, s := range f.Provision {
		done = append(done, steps.Of(s))
	}
	all["provision"] = done
	all["provision_sha256"] = steps.Sums(f.Provision)
	return all
}
