// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Spec converts the configuration to a spec. Any error is a *problem.Error.
func (c Cluster) Spec() (spec.Cluster, error) {
	where, err := c.Location()
	if err != nil {
		return spec.Cluster{}, err
	}
	d := spec.Cluster{
		Name: c.Name, Location: where, Binary: c.Binary,
		Ports:      agentapi.Ports{Server: int(c.Ports.Server), HTTP: int(c.Ports.HTTP), DNS: int(deref(c.Ports.DNS))},
		Options:    c.Options,
		HTTPHosts:  c.HTTPHosts,
		Nodes:      map[string]spec.Node{},
		SideDiskGB: c.SideDisk.SizeGB, FailoverMode: c.WALFailover.Mode, Backup: c.Backup.spec(), Log: c.Log.spec(),
		ServerRules: agentapi.ServerRules{
			LeaveOnTerminate: c.Server.LeaveOnTerminate, SkipLeaveOnInterrupt: c.Server.SkipLeaveOnInterrupt, RejoinAfterLeave: c.Server.RejoinAfterLeave,
			LeaveOnInterrupt: !c.Server.SkipLeaveOnInterrupt,
		},
		Settings: c.Settings, Protected: c.DeletionProtection, KeepLevel: deref(c.Rollout).KeepLevel,
		RestoreFrom: c.RestoreFrom, RestoreIdentity: backupcrypt.Identity(c.RestoreIdentity), RestoreKeepACLs: c.RestoreKeepACLs,
	}
	if d.Settings == nil {
		d.Settings = map[string]string{}
	}
	if c.TLS != nil || where.Remote() && reachable(where) {
		secured := deref(c.TLS)
		d.TLS = &agentapi.TLS{Hosts: secured.Hosts, Rotation: deref(secured.CertificateRotation)}
		d.CARotation = deref(secured.CARotation)
		if cas := secured.CACertificates; cas != nil {
			d.ExternalCAs, d.TLS.ExternalCA = *cas, spec.ExternalCA(*cas)
		}
		d.Ports.HTTPS = int(deref(c.Ports.HTTPS))
	}
	for _, s := range c.Stores {
		d.Stores = append(d.Stores, spec.Store{SizeGB: s.Disk.SizeGB, FileSystem: s.FileSystem, Attrs: s.Attrs})
	}
	for name, n := range c.Nodes {
		if n.Client() {
			d.Nodes[name] = spec.Node{Client: true}
			continue
		}
		node := spec.Node{Voter: n.Voter, LogStore: n.RaftLogStore.Over(c.RaftLogStore), ReplaceStore: deref(n.ReplaceStore), Locality: deref(n.Locality)}
		for i, s := range c.Stores {
			node.Stores = append(node.Stores, s.Disk.device(n.store(i)))
		}
		node.SideDisk = c.SideDisk.device(n.SideDisk)
		d.Nodes[name] = node
	}
	for _, s := range c.Provision {
		d.Provision = append(d.Provision, s.Spec())
	}
	if c.GCE != nil {
		d.Cloud = c.GCE.Machines(c.Nodes, c.Stores, c.SideDisk)
		d.Cloud.DeletionProtection = c.DeletionProtection
		d.Cloud.DNSPort, d.Cloud.HealthPort = d.Ports.DNS, c.LoadBalancer.HealthPort
	}
	return d, nil
}

// Location returns where the cluster is. It uses only the name, the platform block and the nodes.
func (c Cluster) Location() (spec.Location, error) {
	switch {
	case c.Local != nil:
		return spec.Location{Directory: c.Local.Directory}, nil
	case c.GCE != nil:
		return spec.Location{Project: c.GCE.Project, Cluster: c.Name}, nil
	}
	ssh := deref(c.SSH)
	l := spec.Location{Machines: map[string]spec.Machine{}}
	for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
		n := c.Nodes[name]
		machine := spec.Machine{User: deref(cmp.Or(n.User, ssh.User)), Address: spec.Normal(deref(n.Address)), Port: int(ssh.Port)}
		if n.Port != nil {
			machine.Port = int(*n.Port)
		}
		if c := spec.Normal(deref(n.ClusterAddress)); c != machine.Address {
			machine.ClusterAddress = c
		}
		for i, line := range n.HostKeys {
			key, err := spec.HostKey(line)
			if err != nil {
				return spec.Location{}, &problem.Error{Field: fmt.Sprintf("nodes.%s.host_keys.%d", name, i), What: "Invalid host key",
					Why: fmt.Sprintf("nodes[%q].host_keys: %q: %v", name, line, err)}
			}
			machine.HostKeys = append(machine.HostKeys, key)
		}
		l.Machines[name] = machine
	}
	return l, nil
}

// reachable reports whether any node has a cluster address other than a loopback address.
func reachable(l spec.Location) bool {
	if l.Project != "" {
		return true
	}
	for _, m := range l.Machines {
		if ip, err := netip.ParseAddr(m.Cluster()); err != nil || !ip.IsLoopback() {
			return true
		}
	}
	return false
}

func (b *Backup) spec() *options.Backup {
	if b == nil {
		return nil
	}
	return &options.Backup{Destination: b.Destination, Interval: b.Interval, RetainCount: int(b.RetainCount), RetainAge: deref(b.RetainAge), CredentialsFile: deref(b.CredentialsFile),
		Recipients: strings.Join(b.Recipients, " ")}
}

// BackupOf converts backup options to their configuration.
func BackupOf(b options.Backup) Backup {
	return Backup{Destination: b.Destination, Interval: b.Interval, RetainCount: int64(b.RetainCount), RetainAge: nilIfEqual(b.RetainAge, ""), CredentialsFile: nilIfEqual(b.CredentialsFile, ""),
		Recipients: slices.Collect(strings.FieldsSeq(b.Recipients))}
}

func (o Log) spec() agentapi.Log {
	return agentapi.Log{Level: o.Level, Buffering: (*agentapi.Buffering)(o.Buffering)}
}

// LogOf converts an agent's log settings to their configuration.
func LogOf(l agentapi.Log) Log {
	return Log{Level: l.Level, Buffering: (*Buffering)(l.Buffering)}
}
