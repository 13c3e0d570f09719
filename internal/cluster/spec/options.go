// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func invalid(e *problem.Cause) problem.Error {
	return problem.Error{Field: e.Field, What: "Invalid value", Why: e.Why, Next: e.Next}
}

// invalidOptions returns an error for each invalid engine option.
func invalidOptions(d Cluster) []problem.Error {
	found := append(d.Options.Problems(), agentapi.CheckDNSPort(d.Ports), agentapi.CheckBalancerPorts(d.Options.LoadBalancer, d.Ports, d.Ports.HTTPS != 0 || d.Location.Directory != ""))
	for _, name := range d.Names() {
		found = append(found, options.CheckLocality("nodes."+name+".locality", d.Nodes[name].Locality))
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
	if d.Location.Directory != "" && len(d.Options.ObserverKeys) > 0 {
		all = append(all, problem.Error{Field: "observer_keys", What: "Invalid value",
			Why: "observer_keys is set, but the nodes of a local cluster are not reached over SSH", Next: "Omit it."})
	}
	if p := unusableConsulAgent(d); p != nil {
		all = append(all, *p)
	}
	if p := misplacedLogFile(d); p != nil {
		all = append(all, *p)
	}
	if p := unmatchedPreference(d); p != nil && len(all) == 0 {
		all = append(all, *p)
	}
	return all
}

// unusableConsulAgent returns an error if the nodes could not stand in front of consul_agent.
func unusableConsulAgent(d Cluster) *problem.Error {
	refuse := func(field, why, next string) *problem.Error {
		return &problem.Error{Field: field, What: "Invalid value", Why: why, Next: next}
	}
	a := d.Options.ConsulAgent
	switch {
	case a == options.ConsulAgent{}:
		return nil
	case d.Pool == nil:
		return refuse("consul_agent", "consul_agent is set, but only a pool of client nodes has it", "Move it to a holdfast_client_pool.")
	case d.Location.Directory != "":
		return refuse("consul_agent", "consul_agent is set, but the nodes of a local cluster share one machine", "Omit it.")
	case a.DNSAddress != "" && d.Ports.DNS == 0:
		return refuse("consul_agent.dns_address", "consul_agent.dns_address is set, but the nodes serve no DNS", "Set ports.dns to the agent's port.")
	}
	for _, l := range []struct{ protocol, agent, node string }{
		{"http", a.HTTPAddress, d.Options.Addresses.HTTP}, {"dns", a.DNSAddress, d.Options.Addresses.DNS},
	} {
		if address, err := netip.ParseAddrPort(l.agent); err == nil && !address.Addr().IsLoopback() && l.node == "" {
			field := "consul_agent." + l.protocol + "_address"
			return refuse(field, fmt.Sprintf("%s = %q, but the nodes listen only on loopback", field, l.agent), "Set addresses."+l.protocol+" and allow_plaintext.")
		}
	}
	return nil
}

// misplacedLogFile returns an error if log_file is outside a node's directory for logs. Elsewhere, the engine may not write, or
// would share the file with other nodes or with its agent.
func misplacedLogFile(d Cluster) *problem.Error {
	var dir string
	switch {
	case d.Options.LogFile == "":
		return nil
	case d.Location.Remote():
		dir = "/var/log/holdfast/"
	case d.Location.Directory != "":
		dir = "logs/"
	default: // the location is not known yet
		return nil
	}
	parent, name := path.Split(d.Options.LogFile)
	if name != "." && name != ".." && strings.HasPrefix(path.Clean(parent)+"/", dir) {
		return nil
	}
	return &problem.Error{Field: "log_file", What: "Invalid value",
		Why:  fmt.Sprintf("log_file = %q is not in %s, where each node of this cluster keeps its logs", d.Options.LogFile, dir),
		Next: fmt.Sprintf("Use a path such as %sconsul.log.", dir)}
}

// openHTTPS warns if HTTPS requires neither a certificate nor a token.
func openHTTPS(d Cluster) *problem.Error {
	if v := d.Options.VerifyIncoming; v == nil || *v || d.Settings["acl.enabled"] == "true" && d.Settings[settings.ACLDefault] == "deny" {
		return nil
	}
	return &problem.Error{Field: "verify_incoming", What: "The HTTPS API needs no credentials",
		Why:  "verify_incoming is false, and ACLs do not deny by default: anyone who can connect can read and write all data",
		Next: `Set acl.enabled = "true" and acl.default_policy = "deny" in settings, or omit verify_incoming.`}
}

// WithEngineSecrets returns the secrets of provisioning steps together with those of the engine that are set.
func WithEngineSecrets(secrets agentapi.Secrets, gossipKey, dnsToken string) agentapi.Secrets {
	all := agentapi.Secrets{agentapi.GossipKeySecret: gossipKey, agentapi.DNSTokenSecret: dnsToken}
	maps.DeleteFunc(all, func(_, secret string) bool { return secret == "" })
	if len(all) == 0 {
		return secrets
	}
	maps.Copy(all, secrets)
	return all
}

// UnsafeOptions returns the changes of engine options that restarts of one node at a time cannot apply safely.
func UnsafeOptions(old, want Cluster) []problem.Error {
	var all []problem.Error
	const what = "This cannot be changed on an existing cluster"
	fallback := options.Default("datacenter")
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

// unmatchedPreference returns an error if no voter is in the preferred locality. A voter whose zone has not been chosen yet
// counts as a match, because it may be placed there.
func unmatchedPreference(d Cluster) *problem.Error {
	policy := d.Options.LeaderPlacement
	if policy.PreferredLocality == "" {
		return nil
	}
	var found []string
	for _, name := range d.Servers() {
		if !d.Nodes[name].Voter {
			continue
		}
		locality := cmp.Or(d.Nodes[name].Locality, d.ZoneLocality(name))
		if policy.Prefers(locality) || locality == "" && d.Cloud != nil {
			return nil
		}
		found = append(found, name+": "+cmp.Or(locality, "none"))
	}
	return &problem.Error{Field: "leader_placement.preferred_locality", What: "No voter is in the preferred locality",
		Why:  fmt.Sprintf("leader_placement.preferred_locality = %q matches the locality of no voter (%s)", policy.PreferredLocality, strings.Join(found, "; ")),
		Next: "Use KEY=VALUE pairs from the locality of a voter, or set locality in nodes."}
}

// LocalityOfZone returns the locality of a Compute Engine zone, or "" if it is not the name of one.
func LocalityOfZone(zone string) string {
	region, _, ok := strings.CutLast(zone, "-")
	if !ok {
		return ""
	}
	return "region=" + region + ",zone=" + zone
}

// HasOwnCA reports whether the nodes issue their certificates themselves.
func (d Cluster) HasOwnCA() bool { return d.TLS != nil && d.TLS.ExternalCA == "" }

// ExternalCA returns the value of agentapi.TLS.ExternalCA for CAs in PEM.
func ExternalCA(cas string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(cas))) }

// CheckCertificates checks that tls_certificates, whose keys are given, fits the cluster. The agents check the content.
func CheckCertificates(d Cluster, given []string) (all []problem.Error) {
	add := func(field, why, next string) {
		all = append(all, problem.Error{Field: field, What: "Invalid settings for an external CA", Why: why, Next: next})
	}
	if d.TLS == nil || d.HasOwnCA() {
		if len(given) > 0 {
			add("tls_certificates", "tls_certificates is set without tls.ca_certificates", "Set both, or neither.")
		}
		return all
	}
	if missing := slices.DeleteFunc(d.Names(), func(name string) bool { return slices.Contains(given, name) }); len(missing) > 0 {
		add("tls_certificates", "tls_certificates has no entry for "+strings.Join(missing, ", "), "With tls.ca_certificates, every node needs a certificate and private_key.")
	}
	if len(d.TLS.Hosts) > 0 || d.CARotation != "" {
		add("tls", "tls.hosts and tls.ca_rotation apply only to the cluster's own CA", "Remove them, and put the host names into the certificates.")
	}
	return all
}
