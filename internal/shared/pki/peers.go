// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// This file has the nodes that only profile.Peers admits: those whose certificates name no role, and those without one.

// identify returns the role and node name of a certificate of an external CA.
func (s Scope) identify(cert *x509.Certificate) (id Identity, clientNode bool) {
	peers := s.Rules.Peers
	id, clientNode = s.named(cert)
	switch {
	case !peers.UnnamedClients:
		return id, clientNode
	case id.Role != Node:
		serves := peers.UnnamedServers || cert.VerifyHostname(s.name("server")) == nil // as in Consul, a wildcard matches
		forCommands := slices.Contains(cert.DNSNames, s.name("cli"))
		clientNode = !serves || forCommands || !acceptsConnections(cert)
		if clientNode && s.Rules.NamedClients {
			return id, false // an API client
		}
		id = Identity{Role: Node}
	case s.countNodes(cert) > 1: // several nodes share it
		id.Name = ""
	}
	return id, clientNode || !acceptsConnections(cert)
}

// countNodes returns how many names of nodes a certificate has.
func (s Scope) countNodes(cert *x509.Certificate) int {
	nodes := map[string]bool{}
	for _, name := range cert.DNSNames {
		node, rest, _ := strings.Cut(strings.ToLower(name), ".")
		if node != "*" && (rest == s.name("server") || rest == s.name("client")) {
			nodes[node] = true
		}
	}
	return len(nodes)
}

func acceptsConnections(cert *x509.Certificate) bool {
	unrestricted := len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0
	return unrestricted || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// callerUsage is what the certificate of a node that connects must allow. Without verify_incoming, Consul checks nothing.
func (s Scope) callerUsage() x509.ExtKeyUsage {
	if s.Rules.Peers.Anonymous {
		return x509.ExtKeyUsageAny
	}
	return x509.ExtKeyUsageClientAuth
}

// listenerUsage is the same for a node that accepts a connection. Consul's client nodes accept none with TLS.
func (s Scope) listenerUsage(clientNode bool) x509.ExtKeyUsage {
	if clientNode && s.Rules.Peers.UnnamedClients {
		return x509.ExtKeyUsageAny
	}
	return x509.ExtKeyUsageServerAuth
}

// usages returns what the holder's own certificate must allow.
func (s Scope) usages(role Role, clientNode bool) []x509.ExtKeyUsage {
	if role != Node {
		return usagesOf(role)
	}
	return []x509.ExtKeyUsage{s.callerUsage(), s.listenerUsage(clientNode)}
}

// anonymousURI is the only name in the self-signed certificate of a client node that has none from the CA. TLS needs one to
// accept gossip. It proves nothing, and whatever else it contains, it grants only the role of a client node.
var anonymousURI = url.URL{Scheme: "holdfast", Opaque: "anonymous"}

func (s Scope) admitsAnonymous(cert *x509.Certificate) bool {
	return s.Rules.Peers.Anonymous && len(cert.URIs) == 1 && cert.URIs[0].String() == anonymousURI.String()
}

// anonymous returns the bundle of a client node that has only CAs.
func (s Scope) anonymous(in *inspection, p Paths, trust Trust, want Identity, now time.Time) (*Bundle, error) {
	s.Rules.Peers = s.Rules.IfUnnamed
	w := profile.Weakness{
		Flaw: profile.AnonymousPeers, What: "this client node has no certificate", Why: "only servers without verify_incoming admit it",
		Next: "Set cert_file and key_file, or auto_encrypt.tls",
	}
	if !s.Rules.Peers.Anonymous || !in.Admit(w) {
		return nil, &Refusal{File: p.CA, Field: "the node's certificate", Have: "missing", Want: "one of this CA", Next: w.Next + "."}
	}
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{NotBefore: now.Add(-backdate), NotAfter: now.AddDate(100, 0, 0), URIs: []*url.URL{&anonymousURI}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, err
	}
	return &Bundle{
		Self: Identity{Cluster: cmp.Or(trust.Cluster, want.Cluster), Role: Node, Name: want.Name}, ClientNode: true,
		Leaf: leaf, CAs: trust.CAs, pool: trust.Pool(), scope: s, signer: trust.CAs[0],
		pair: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf},
	}, nil
}

// verifyPeer verifies the chain of the other end, which must have a certificate.
func (b *Bundle) verifyPeer(s tls.ConnectionState, usage x509.ExtKeyUsage, authorities *authority.Trust) (err error) {
	leaf := s.PeerCertificates[0]
	if b.scope.admitsAnonymous(leaf) {
		return nil
	}
	roots := b.pool
	if id, ok := authority.IssuerOf(leaf); ok {
		if roots, err = authorities.Pool(id); err != nil {
			return err
		}
	}
	_, err = leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: poolOf(s.PeerCertificates[1:]), KeyUsages: []x509.ExtKeyUsage{usage}})
	return err
}

// peerWeaknesses returns the weaknesses in whom a node accepts.
func (b *Bundle) peerWeaknesses(server bool) (all []profile.Weakness) {
	rules := b.scope.Rules
	if rules.Peers.UnnamedServers {
		all = append(all, profile.Weakness{
			Flaw: profile.UnnamedPeers, What: "any certificate of the CA may act as a server", Why: "verify_server_hostname is not true, and a server receives all data",
			Next: "Give the servers certificates with the name " + b.scope.name("server") + ", and then set verify_server_hostname = true",
		})
	}
	switch {
	case !server:
	case rules.Peers.Anonymous:
		all = append(all, profile.Weakness{
			Flaw: profile.AnonymousPeers, What: "client nodes need no certificate", Why: "verify_incoming is not true for the server port",
			Next: "Give every node a certificate, and then set tls.internal_rpc.verify_incoming = true",
		})
	case rules.Peers.UnnamedClients && !rules.GossipKey && !rules.NamedClients:
		all = append(all, profile.Weakness{
			Flaw: profile.UnnamedPeers, What: "any certificate of the CA may act as a client node", Why: "the cluster has no gossip key",
			Next: "Set encrypt on all nodes",
		})
	}
	return all
}

// Weaknesses returns those that Scope.Rules admits in the current certificates. It does not block.
func (c *Certs) Weaknesses() []profile.Weakness { return c.current.Load().weaknesses }

// NamesRole reports whether the certificate at the other end of a connection of Server or Dial names the role of a node. Any
// other certificate is no evidence that its holder belongs to the cluster.
func (c *Certs) NamesRole(s tls.ConnectionState) bool {
	b := c.current.Load()
	if len(s.PeerCertificates) == 0 || b.scope.admitsAnonymous(s.PeerCertificates[0]) {
		return false
	}
	strict := Scope{Datacenter: b.scope.Datacenter, Domain: b.scope.Domain}
	id, _, err := strict.Identify(s.PeerCertificates[0], b.CAs)
	return err == nil && id.Role == Node
}
