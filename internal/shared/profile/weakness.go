// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package profile

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A Flaw is a class of weaknesses that Consul starts with. Its row in Flaws describes it.
type Flaw int

// The flaws.
const (
	PlainListener Flaw = iota
	OpenHTTPS
	AnyHost
	IdleRestriction
	FileMode
	UnusableCertificate
	UnnamedPeers
	AnonymousPeers
	OpenEnrollment
	OpenScripts
	flaws
)

// A FlawRow has the kind of finding that reports a flaw, and describes the flaw in Markdown.
type FlawRow struct {
	Finding         health.Kind
	Subject, Remedy string
}

// Flaws has the row of every flaw.
var Flaws = [flaws]FlawRow{
	PlainListener: {
		health.Plaintext, "HTTP, DNS or the server port listens beyond loopback without TLS",
		"Use TLS or loopback. `allow_plaintext = true` dismisses the notice, and `false` refuses such a listener",
	},
	OpenHTTPS: {health.Weak, "HTTPS beyond loopback needs neither a certificate nor a token", "Set `verify_incoming`, or deny by default"},
	AnyHost: {
		health.Weak, "HTTP on loopback accepts any `Host` and needs no token, so a web page could use it by DNS rebinding",
		"List the names of proxies, or only `localhost`, in `http_hosts`",
	},
	IdleRestriction: {
		health.Unenforced, "A security key has no effect, such as `acl.default_policy` without `acl.enabled`, or `cert_file` without `key_file`",
		"Complete or remove it",
	},
	FileMode: {health.Weak, "Other users can read a private key, or replace a certificate", "Change the mode"},
	UnusableCertificate: {
		health.Weak, "Other nodes would refuse the node's certificate, for example because it has expired or lacks an intermediate", "Replace it",
	},
	UnnamedPeers: {
		health.Weak, "Any certificate of the CA may act as a server or, without a gossip key, as a client node",
		"Set `verify_server_hostname` and `encrypt`",
	},
	AnonymousPeers: {health.Weak, "A client node has no certificate, or a server admits such nodes", "Give them certificates, and set `verify_incoming`"},
	OpenEnrollment: {health.Weak, "With `auto_encrypt.allow_tls`, anyone who reaches the server port can obtain a certificate", "Set `encrypt`, or deny by default"},
	OpenScripts: {
		health.Weak, "With `enable_script_checks` and neither TLS nor a gossip key, anyone who reaches the server port can run commands despite ACLs",
		"Use `enable_local_script_checks`, or add certificates or `encrypt`",
	},
}

// A Weakness is one occurrence of a flaw. Its texts contain no secret.
type Weakness struct {
	Flaw            Flaw
	What, Why, Next string
}

// String returns the weakness as a warning.
func (w Weakness) String() string { return w.What + ": " + w.Why }

// Problem returns the weakness as it appears in a node's status.
func (w Weakness) Problem() api.Problem {
	return api.Problem{Kind: string(Flaws[w.Flaw].Finding), What: w.What, Why: w.Why, Next: w.Next}
}

// Admits reports whether a node runs despite a flaw. The profile consul has one rule: what Consul starts, it starts.
func (p Profile) Admits(Flaw) bool { return p.Has(ReportsWeaknesses) }

// A Review collects the weaknesses that a profile admits, so that none is admitted without being reported.
type Review struct {
	Profile  Profile
	Admitted []Weakness
}

// Admit reports whether the node runs despite a weakness, and if so records it once.
func (r *Review) Admit(w Weakness) bool {
	if !r.Profile.Admits(w.Flaw) {
		return false
	}
	if !slices.Contains(r.Admitted, w) {
		r.Admitted = append(r.Admitted, w)
	}
	return true
}

// Peers are the nodes that a node with an external CA accepts, besides those whose certificates name their role.
type Peers struct {
	// UnnamedClients lets any certificate of the CA act as a client node, and UnnamedServers as a server.
	UnnamedClients, UnnamedServers bool
	// Anonymous accepts client nodes without a certificate of the CA.
	Anonymous bool
}

// Within returns the peers that both p and limit accept.
func (p Peers) Within(limit Peers) Peers {
	return Peers{
		UnnamedClients: p.UnnamedClients && limit.UnnamedClients,
		UnnamedServers: p.UnnamedServers && limit.UnnamedServers,
		Anonymous:      p.Anonymous && limit.Anonymous,
	}
}

// TLSRules are what a node tolerates in its own certificates and in those of other nodes. The zero value tolerates nothing.
type TLSRules struct {
	Profile Profile
	// Peers applies if the node's own certificate names its role, and IfUnnamed otherwise.
	Peers, IfUnnamed Peers
	// GossipKey means that the node has one. The peers that only these rules admit must prove it.
	GossipKey bool
	// NamedClients keeps a certificate without a role from acting as a client node, whatever Peers allows. Such a node has
	// some rights without a token, which Consul would deny to that certificate.
	NamedClients bool
	// LearnsServerCheck makes a node that enrolls drop UnnamedServers if the server that enrolls it has a server's name.
	LearnsServerCheck bool
}

// Within returns rules that accept no peer beyond limit, whichever certificate the node has.
func (r TLSRules) Within(limit Peers) TLSRules {
	r.Peers, r.IfUnnamed = r.Peers.Within(limit), r.IfUnnamed.Within(limit)
	return r
}
