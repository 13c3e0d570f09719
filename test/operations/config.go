// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

import "slices"

// The secrets of a secure cluster.
const (
	managementToken = "5d3f7c1e-0000-4b6f-9c0d-2e7a1b4c6f90"
	recoveryToken   = "5d3f7c1e-0001-4b6f-9c0d-2e7a1b4c6f90" // works on a node that has no cluster
	agentToken      = "5d3f7c1e-0002-4b6f-9c0d-2e7a1b4c6f90"
	dnsToken        = "5d3f7c1e-0003-4b6f-9c0d-2e7a1b4c6f90"
	appToken        = "5d3f7c1e-0004-4b6f-9c0d-2e7a1b4c6f90"
	gossipKey       = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
)

// listed returns the servers in a node's retry_join.
func (l Layout) listed(n Node) []Node {
	switch {
	case n.Seed || n.Scripted:
		return nil
	case l.sequence.Discovery == ListAll:
		return l.Servers
	}
	return l.otherServers(n)[:1]
}

func (l Layout) otherServers(n Node) []Node {
	return slices.DeleteFunc(slices.Clone(l.Servers), func(other Node) bool { return other.Name == n.Name })
}

// Config returns the configuration file of a node, for all programs. Its paths are relative to the node's directory, and
// its keys are those that Consul has accepted since 1.7.
func (l Layout) Config(n Node, address string, retryJoin []string) map[string]any {
	config := map[string]any{
		"node_name":            n.Name,
		"server":               n.Server,
		"data_dir":             "data",
		"bind_addr":            address,
		"disable_update_check": true,
		// These only shorten the waits. The multiplier is Holdfast's default, and what Consul advises for production.
		"retry_interval": "3s",
		"performance":    map[string]int{"raft_multiplier": 1},
	}
	if !l.sequence.rebootsSlowly() { // a script must not proceed during this wait, so it keeps its length then
		config["autopilot"] = map[string]string{"server_stabilization_time": "3s"}
	}
	if len(retryJoin) > 0 {
		config["retry_join"] = retryJoin
	}
	service := map[string]any{"name": "web", "port": 80}
	switch {
	case !n.Server:
		config["service"] = service
	case n.Seed:
		config["bootstrap_expect"] = 1
	case l.sequence.Discovery != Seed:
		config["bootstrap_expect"] = minServers
	}
	if !l.sequence.Secure {
		return config
	}
	service["token"] = appToken
	tokens := map[string]string{"agent": agentToken, "default": dnsToken, "agent_master": recoveryToken}
	if n.Server {
		tokens["master"] = managementToken
	}
	config["acl"] = map[string]any{"enabled": true, "default_policy": "deny", "tokens": tokens}
	config["primary_datacenter"] = "dc1"
	config["encrypt"] = gossipKey
	config["ports"] = map[string]int{"http": -1, "https": 8501}
	config["ca_file"] = "ca.crt"
	config["cert_file"] = "node.crt"
	config["key_file"] = "node.key"
	config["verify_incoming"] = true
	config["verify_outgoing"] = true
	config["verify_server_hostname"] = true
	return config
}

// Ports returns the ports at which a node's firewall admits other machines: those that Consul documents for its agents
// among themselves.
func (n Node) Ports() (tcp, udp []uint16) {
	if n.Server {
		return []uint16{8300, 8301, 8302}, []uint16{8301, 8302}
	}
	return []uint16{8301}, []uint16{8301}
}
