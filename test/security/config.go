// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import "maps"

// The secrets of a cell.
const (
	managementToken = "7c2e9a40-0000-4d1b-8f36-5b0c7e1a9d24"
	memberToken     = "7c2e9a40-0001-4d1b-8f36-5b0c7e1a9d24" // of the other nodes, and of callers
	gossipKey       = "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
	otherGossipKey  = "ZmVkY2JhOTg3NjU0MzIxMGZlZGNiYTk4NzY1NDMyMTA="
)

// A Node is an agent in a cell.
type Node struct {
	Party
	Name, Address string
	// Join is the address of the first server. It is empty on that server.
	Join string
}

// block is a part of a configuration file.
type block = map[string]any

// As returns the settings in a party's own file. A node with a wrong certificate verifies as little as it can, so that
// the result depends on the cluster's checks and not on its own.
func (c Cell) As(p Party) Cell {
	switch p.Flaw {
	case OwnCertificate:
		return c.With(IssuedClients)
	case WithoutGossipKey:
		return c.With(NoGossipKey)
	case NoToken:
		return c.With(ACLOff)
	case NoCertificate:
		return c.With(RPCPlain, HTTPSOff, HTTP, IssuedClients)
	case OnlyCA:
		return c.lenient().With(HTTPSOff, HTTP)
	case OtherCA, ClientCertificate:
		return c.lenient()
	}
	return c
}

func (c Cell) lenient() Cell {
	if c.Has(RPCTLS) {
		return c.With(IssuedClients)
	}
	return c.With(RPCOutgoing, IssuedClients)
}

// Config returns the configuration file of a node, for both programs. Its paths are relative to the node's directory.
func (c Cell) Config(n Node) map[string]any {
	own := c.As(n.Party)
	config := block{
		"node_name":            n.Name,
		"server":               n.Role == Server,
		"data_dir":             "data",
		"bind_addr":            n.Address,
		"ports":                own.ports(),
		"disable_update_check": true,
		// These shorten the waits, and keep a leader on a busy machine.
		"retry_interval": "1s",
		"performance":    block{"raft_multiplier": 5},
		"autopilot":      block{"server_stabilization_time": "1s", "last_contact_threshold": "10s"},
	}
	tokens := block{"agent": memberToken}
	if n.Join == "" {
		config["bootstrap_expect"] = 1
		tokens = block{"master": managementToken, "agent": managementToken}
	} else {
		config["retry_join"] = []string{n.Join}
	}
	if own.Has(AllAddresses) {
		config["client_addr"] = "0.0.0.0"
	}
	if own.Has(GossipKey) {
		config["encrypt"] = gossipKey
	}
	if n.Flaw == OtherGossipKey {
		config["encrypt"] = otherGossipKey
	}
	if !own.Has(ACLOff) {
		policy := "allow"
		if own.Has(ACLDeny) {
			policy = "deny"
		}
		config["acl"] = block{"enabled": true, "default_policy": policy, "tokens": tokens}
		config["primary_datacenter"] = "dc1"
	}
	files := block{"ca_file": "ca.crt", "cert_file": "node.crt", "key_file": "node.key"}
	switch {
	case own.Has(AutoEncrypt) && n.Role == Server:
		config["auto_encrypt"] = block{"allow_tls": true}
	case own.Has(AutoEncrypt):
		config["auto_encrypt"] = block{"tls": true}
		files = block{"ca_file": "ca.crt"}
	case n.Flaw == OnlyCA:
		files = block{"ca_file": "ca.crt"}
	}
	maps.Copy(config, own.tlsKeys(files))
	return config
}

func (c Cell) ports() block {
	ports := block{}
	if c.Has(HTTPOff) {
		ports["http"] = -1
	}
	if !c.Has(HTTPSOff) {
		ports["https"] = 8501
	}
	return ports
}

// tlsKeys returns the files and the verify_ keys, in the cell's notation. Like most real files, it omits what is false.
func (c Cell) tlsKeys(files block) block {
	rpcIncoming, httpsIncoming := c.Has(RPCMutual, RPCStrict, RPCIncomplete), c.Has(HTTPSMutual)
	outgoing := enabled("verify_outgoing", c.Has(RPCOutgoing, RPCHostname, RPCMutual, RPCStrict))
	hostname := enabled("verify_server_hostname", c.Has(RPCHostname, RPCStrict))
	var rpcFiles, httpsFiles block
	if c.rpcHasTLS() {
		rpcFiles = files
	}
	if !c.Has(HTTPSOff) {
		httpsFiles = maps.Clone(files)
	}
	if !httpsIncoming {
		delete(httpsFiles, "ca_file")
	}
	shared := merge(rpcFiles, httpsFiles, outgoing)
	switch {
	case c.Has(FlatKeys) && rpcIncoming == httpsIncoming:
		return merge(shared, hostname, enabled("verify_incoming", rpcIncoming))
	case c.Has(FlatKeys):
		return merge(shared, hostname, enabled("verify_incoming_rpc", rpcIncoming), enabled("verify_incoming_https", httpsIncoming))
	case c.Has(DefaultsBlock):
		var https block
		if rpcIncoming != httpsIncoming {
			https = block{"verify_incoming": httpsIncoming}
		}
		defaults := merge(shared, enabled("verify_incoming", rpcIncoming))
		return nest("tls", nest("defaults", defaults), nest("internal_rpc", hostname), nest("https", https))
	}
	rpc := nest("internal_rpc", rpcFiles, outgoing, hostname, enabled("verify_incoming", rpcIncoming))
	https := nest("https", httpsFiles, enabled("verify_incoming", httpsIncoming))
	return nest("tls", rpc, https)
}

func enabled(key string, on bool) block {
	if !on {
		return nil
	}
	return block{key: true}
}

func merge(parts ...block) block {
	all := block{}
	for _, part := range parts {
		maps.Copy(all, part)
	}
	return all
}

// nest returns a block with a name, or nothing if it would be empty.
func nest(name string, parts ...block) block {
	all := merge(parts...)
	if len(all) == 0 {
		return nil
	}
	return block{name: all}
}
