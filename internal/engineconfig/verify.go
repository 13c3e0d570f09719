// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// This file derives what Consul's verify_ keys require of connections between nodes.

// switchOf returns the value of a key that has several names, or nil if none is set. If they disagree, or a value is not a
// boolean, the result is true.
func (f *File) switchOf(names ...string) (on *bool) {
	for _, name := range names {
		text := f.OtherSecurityKeys[name]
		if text == "" {
			continue
		}
		value, err := strconv.ParseBool(text)
		on = new(value || err != nil || isTrue(on))
	}
	return on
}

// verifiesCallers reports whether nodes that connect to the server port need a certificate.
func (f *File) verifiesCallers() bool {
	return isTrue(cmp.Or(f.switchOf(tlsRPC+"verify_incoming", "verify_incoming_rpc"), f.VerifyIncoming))
}

// serverNameCheck returns verify_server_hostname, or nil if it is omitted.
func (f *File) serverNameCheck() *bool {
	const name = "verify_server_hostname"
	return cmp.Or(f.switchOf(tlsRPC+name, name), f.switchOf(tlsDefaults+name))
}

// requiresNodeTLS reports whether a key rules out plain text between nodes.
func (f *File) requiresNodeTLS() bool {
	const name = "verify_outgoing"
	outgoing := cmp.Or(f.switchOf(tlsRPC+name), f.switchOf(tlsDefaults+name, name))
	return isTrue(outgoing) || isTrue(f.serverNameCheck()) || f.verifiesCallers()
}

// isAnonymous reports whether the node is a client node that verifies the servers, and has no certificate itself.
func (f *File) isAnonymous() bool {
	files := f.nodeFiles()
	expectsOne := f.AutoEncrypt.TLS || isTrue(f.switchOf("auto_config.enabled")) || f.verifiesCallers()
	return f.isClient() && files.CA != "" && !files.hasPair() && !expectsOne && f.Profile().Admits(profile.AnonymousPeers)
}

// tlsRules returns what the node tolerates: at most what Consul does with the same keys. It is stricter in two cases, both only if
// its own certificate names its role. Without verify_server_hostname, it then expects that of servers too. And with
// StrictChecks, it expects that of every node.
func (f *File) tlsRules() profile.TLSRules {
	p := f.Profile()
	check := f.serverNameCheck()
	asConsul := profile.Peers{
		UnnamedClients: p.Admits(profile.UnnamedPeers),
		UnnamedServers: p.Admits(profile.UnnamedPeers) && !isTrue(check),
		Anonymous:      p.Admits(profile.AnonymousPeers) && !f.verifiesCallers(),
	}
	rules := profile.TLSRules{Profile: p, Peers: asConsul, IfUnnamed: asConsul, GossipKey: asConsul.UnnamedClients && f.requiresGossipKey()}
	// Without both verify_ keys, Consul lets the holder of any certificate replicate, which is more than a client node can do.
	rules.NamedClients = asConsul == profile.Peers{UnnamedClients: true} && !rules.GossipKey && f.denies() && !f.isClient()
	switch {
	case f.StrictChecks:
		rules.Peers = profile.Peers{}
	case check != nil:
	case f.enrolls(): // an issued certificate says nothing about those of the servers
		rules.LearnsServerCheck = asConsul.UnnamedServers
	default:
		rules.Peers.UnnamedServers = false
	}
	return rules
}
