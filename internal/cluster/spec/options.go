// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func invalid(e *agentapi.Error) problem.Error {
	return problem.Error{Field: e.Field, What: "Invalid value", Why: e.Why, Next: e.Next}
}

// invalidOptions returns an error for each invalid engine option.
func invalidOptions(d Cluster) []problem.Error {
	found := append(d.Options.Problems(), agentapi.CheckDNSPort(d.Ports), d.Options.LoadBalancer.Check(d.Ports, d.Ports.HTTPS != 0 || d.Location.Directory != ""))
	for _, name := range d.Names() {
		found = append(found, agentapi.CheckLocality("nodes."+name+".locality", d.Nodes[name].Locality))
	}
	var all []problem.Error
	for _, e := range found {
		if e != nil {
			all = append(all, invalid(e))
		}
	}
	if d.Location.Directory != "" && d.Options.LoadBalancer.Address != "" {
		all = append(all, problem.Error{Field: "load_balancer.address", What: "Invalid value",
			Why:  "load_balancer.address is set, but the nodes of a local cluster share one machine and cannot all listen there",
			Next: "Omit it, and add the address to tls.hosts."})
	}
	if p := unmatchedPreference(d); p != nil && len(all) == 0 {
		all = append(all, *p)
	}
	return all
}

// openHTTPS warns if HTTPS requires neither a certificate nor a token.
func openHTTPS(d Cluster) *problem.Error {
	if v := d.Options.VerifyIncoming; v == nil || *v || d.Settings["acl.enabled"] == "true" && d.Settings[SettingACLPolicy] == "deny" {
		return nil
	}
	return &problem.Error{Field: "verify_incoming", What: "The HTTPS API needs no credentials",
		Why:  "verify_incoming is false, and ACLs do not deny by default: anyone who can connect can read and write all data",
		Next: `Set acl.enabled = "true" and acl.default_policy = "deny" in settings, or omit verify_incoming.`}
}

// WithGossipKey returns the secrets of provisioning steps together with the gossip key, if there is one.
func WithGossipKey(secrets agentapi.Secrets, key string) agentapi.Secrets {
	if key == "" {
		return secrets
	}
	all := agentapi.Secrets{agentapi.GossipKeySecret: key}
	maps.Copy(all, secrets)
	return all
}

// UnsafeOptions returns the changes of engine options that restarts of one node at a time cannot apply safely.
func UnsafeOptions(old, want Cluster) []problem.Error {
	var all []problem.Error
	const what = "This cannot be changed on an existing cluster"
	fallback := agentapi.OptionDefault("datacenter")
	if from, to := cmp.Or(old.Options.Datacenter, fallback), cmp.Or(want.Options.Datacenter, fallback); from != to {
		all = append(all, problem.Error{Field: "datacenter", What: what,
			Why:  fmt.Sprintf("datacenter: %q → %q: the catalog, ACL policies and prepared queries refer to it, and nodes would disagree about it during the restarts", from, to),
			Next: "Revert the change. To rename the datacenter, save a snapshot and create a new cluster with restore_from."})
	}
	clients := slices.DeleteFunc(old.Names(), func(name string) bool { return !old.Nodes[name].Client || !want.Nodes[name].Client })
	if old.Options.GossipKeyVersion != want.Options.GossipKeyVersion && len(clients) > 0 {
		all = append(all, problem.Error{Field: "gossip_key_version", What: "The gossip key cannot be changed while there are client nodes",
			Why: "nodes with different keys cannot gossip, so " + strings.Join(clients, ", ") +
				" would be marked as failed during the restarts, which invalidates their sessions and locks",
			Next: "Remove the client nodes, change the key, and add them again. With TLS, gossip is encrypted without a key, and tls.ca_rotation replaces its credentials."})
	}
	return all
}

// OptionNotices returns the warnings about changes of engine options.
func OptionNotices(old, want Cluster) []problem.Error {
	if old.Options.GossipKeyVersion == want.Options.GossipKeyVersion {
		return nil
	}
	return []problem.Error{{Field: "gossip_key_version", What: "Gossip is split while the key changes",
		Why:  "Until all engines have restarted, those with different keys list each other as failed and exchange no events. Raft and the data are not affected.",
		Next: "Client nodes that are not part of this configuration are marked as failed, and lose their sessions, until they have the new key."}}
}

// ZoneLocality returns the locality of a server on Compute Engine, or "" if its zone is unknown.
func (d Cluster) ZoneLocality(name string) string {
	if d.Cloud == nil || d.Nodes[name].Client {
		return ""
	}
	return LocalityOfZone(d.Cloud.Nodes[name].Zone)
}
