// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Scope selects the DNS names that assign roles in certificates of an external CA, as in Consul:
//
//	server.<datacenter>.<domain>   a server
//	client.<datacenter>.<domain>   a client node
//
// An additional name <node>.server.… or <node>.client.… restricts the certificate to that node. Any other certificate of
// the CA is an API client's. The defaults are dc1 and consul.
type Scope struct {
	Datacenter, Domain string
	// Rules relax that, and the checks of the files.
	Rules profile.TLSRules
}

func (s Scope) name(role string) string {
	return strings.ToLower(role + "." + cmp.Or(s.Datacenter, "dc1") + "." + cmp.Or(strings.Trim(s.Domain, "."), "consul"))
}

// Identify returns the holder of a certificate from one of cas. Its Cluster is empty if that CA is external. It does not verify
// the chain.
func (s Scope) Identify(leaf *x509.Certificate, cas []*x509.Certificate) (id Identity, clientNode bool, err error) {
	if s.admitsAnonymous(leaf) {
		return Identity{Role: Node}, true, nil
	}
	if id, ok := enrolled(leaf); ok { // before the names and the URI, which grant such a certificate no role
		return id, true, nil
	}
	if hasExternalIssuer(leaf, cas) {
		id, clientNode = s.identify(leaf)
		return id, clientNode, nil
	}
	id, err = IdentityOf(leaf)
	return id, IsClientNode(leaf), err
}

// named returns the role and node name in a certificate of an external CA. Wildcards grant no role.
func (s Scope) named(cert *x509.Certificate) (id Identity, clientNode bool) {
	if id, ok := enrolled(cert); ok {
		return id, true
	}
	for _, role := range []string{"server", "client"} {
		grants := func(name string) bool { return strings.EqualFold(name, s.name(role)) }
		if !slices.ContainsFunc(cert.DNSNames, grants) {
			continue
		}
		id.Role = Node
		for _, name := range cert.DNSNames {
			if dot := len(name) - len(s.name(role)) - 1; dot > 0 && name[dot] == '.' && grants(name[dot+1:]) && name[:dot] != "*" {
				id.Name = name[:dot]
				break
			}
		}
		return id, role == "client"
	}
	return Identity{Role: Client, Name: cert.Subject.CommonName}, false
}

// Trust is the content of a CA file that may have external CAs, the cluster's own, or both.
type Trust struct {
	// CAs are the ones that are currently valid.
	CAs []*x509.Certificate
	// Cluster is the ID in the cluster's own CAs. It is empty if all CAs are external.
	Cluster string
}

// LoadTrust is like LoadCAs, but also accepts external CAs.
func LoadTrust(path, cluster string, now time.Time) (Trust, error) {
	return Scope{}.LoadTrust(path, cluster, now)
}

// LoadTrust is like the function LoadTrust, but follows s.Rules. Only Open reports the weaknesses.
func (s Scope) LoadTrust(path, cluster string, now time.Time) (Trust, error) {
	return s.inspect().loadTrust(path, cluster, now)
}

func (in *inspection) loadTrust(path, cluster string, now time.Time) (Trust, error) {
	all, err := in.readCAs(path)
	if err != nil {
		return Trust{}, err
	}
	return in.checkTrust(path, all, cluster, now)
}

func (in *inspection) checkTrust(path string, all []*x509.Certificate, cluster string, now time.Time) (t Trust, err error) {
	var invalid error
	for _, c := range all {
		if !c.IsCA && in.Profile != profile.Consul { // there it is trusted itself, but cannot sign
			return t, &Refusal{File: path, Field: "a certificate", Have: c.Subject.String(), Want: "a CA", Next: "Remove it from the CA file."}
		}
		if id, own := authorityOf(c); own {
			if t.Cluster = cmp.Or(t.Cluster, cluster, id.Cluster); id.Cluster != t.Cluster {
				return t, &Refusal{File: path, Field: "cluster", Have: id.Cluster, Want: fmt.Sprintf("%q", t.Cluster), Next: "Use only the CA of this cluster."}
			}
		}
		if err := valid(path, c, now); err != nil {
			invalid = cmp.Or(invalid, err)
			continue
		}
		t.CAs = append(t.CAs, c)
	}
	if len(t.CAs) == 0 {
		if err := in.judge(profile.UnusableCertificate, invalid); err != nil {
			return t, err
		}
		t.CAs = all // they verify nothing while they are invalid
	}
	return t, nil
}

// authorityOf returns the identity of a CA that NewCA created. own is false for an external CA.
func authorityOf(c *x509.Certificate) (id Identity, own bool) {
	id, err := IdentityOf(c)
	return id, err == nil && id.Role == Authority
}

// IsExternal reports whether a CA is not a cluster's own.
func IsExternal(ca *x509.Certificate) bool {
	_, own := authorityOf(ca)
	return !own
}

// Pool returns the CAs as a pool.
func (t Trust) Pool() *x509.CertPool { return poolOf(t.CAs) }

func poolOf(certs []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// hasExternalIssuer reports whether a leaf counts as issued by an external CA. Such a leaf is verified against that CA, and
// its identity follows the rules of Scope.
func hasExternalIssuer(leaf *x509.Certificate, cas []*x509.Certificate) bool {
	return slices.ContainsFunc(cas, IsExternal) && Issuer(leaf, slices.DeleteFunc(slices.Clone(cas), IsExternal)) == nil
}

// Load is like the function Load, but also accepts external CAs and their certificates. The certificate file may have
// intermediates after the leaf, and the key may be RSA, ECDSA or Ed25519. If root provides the key, our group may read it.
func (s Scope) Load(p Paths, want Identity, now time.Time) (*Bundle, error) {
	return s.load(p, suppliedKey, want, now)
}

func (s Scope) load(p Paths, keyKind fileKind, want Identity, now time.Time) (*Bundle, error) {
	in := s.inspect()
	b, err := s.loadWith(in, p, keyKind, want, now)
	if err != nil {
		return nil, err
	}
	b.weaknesses = in.Admitted
	return b, nil
}

func (s Scope) loadWith(in *inspection, p Paths, keyKind fileKind, want Identity, now time.Time) (*Bundle, error) {
	if err := in.checkDirs(p); err != nil {
		return nil, err
	}
	trust, err := in.loadTrust(p.CA, want.Cluster, now)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(trust.CAs, IsExternal) { // the cluster's own CA always assigns roles
		s.Rules = profile.TLSRules{}
	}
	if p.Cert == "" {
		return s.anonymous(in, p, trust, want, now)
	}
	chain, err := in.readCerts(p.Cert)
	if err != nil {
		return nil, err
	}
	if !hasExternalIssuer(chain[0], trust.CAs) {
		b, err := in.loadOwn(p, keyKind, trust, chain[0], want, now)
		if err == nil {
			b.scope = s
		}
		return b, err
	}
	key, err := in.read(p.Key, keyKind)
	if err != nil {
		return nil, err
	}
	return s.external(in, p, trust, chain, key, want, now)
}

// external checks a certificate of an external CA. p names the sources in errors.
func (s Scope) external(in *inspection, p Paths, trust Trust, chain []*x509.Certificate, key []byte, want Identity, now time.Time) (*Bundle, error) {
	if id, _ := s.named(chain[0]); id.Role != Node {
		s.Rules.Peers = s.Rules.IfUnnamed
	}
	b := &Bundle{Leaf: chain[0], CAs: trust.CAs, pool: trust.Pool(), scope: s, signer: chain[0]}
	own := s
	own.Rules.NamedClients = false // it restricts only other nodes
	b.Self, b.ClientNode = own.identify(b.Leaf)
	b.Self.Cluster, b.Self.Name = cmp.Or(trust.Cluster, want.Cluster), cmp.Or(b.Self.Name, want.Name)
	switch {
	case want.Role == Node && b.Self.Role != Node:
		return nil, &Refusal{File: p.Cert, Field: "the list of DNS names", Have: strings.Join(b.Leaf.DNSNames, ", "),
			Want: fmt.Sprintf("one with %s for a server, or %s for a client node", s.name("server"), s.name("client")),
			Next: "Issue the certificate with that name, or correct datacenter and domain."}
	case want.Name != "" && b.Self.Name != want.Name:
		return nil, &Refusal{File: p.Cert, Field: "name", Have: b.Self.Name, Want: fmt.Sprintf("%q", want.Name), Next: "Use the certificate of this node, or correct node_name."}
	}
	invalid := valid(p.Cert, b.Leaf, now)
	err := in.judge(profile.UnusableCertificate, invalid)
	if err != nil {
		return nil, err
	}
	if b.pair, err = p.keyPair(chain, key); err != nil {
		return nil, err
	}
	if err := b.verify(chain[1:], s.usages(want.Role, b.ClientNode), now); err != nil && invalid == nil {
		refusal := &Refusal{File: p.Cert, Field: "the CA", Have: b.Leaf.Issuer.CommonName, Want: "one of " + p.CA + ", or an intermediate that follows the certificate",
			Next: "Append all intermediates to the certificate. A node's certificate must allow both server and client authentication.", Err: err}
		if err := in.judge(profile.UnusableCertificate, refusal); err != nil {
			return nil, err
		}
	}
	return b, nil
}

// keyPair combines a chain with its key in PEM. p names the sources in errors.
func (p Paths) keyPair(chain []*x509.Certificate, key []byte) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(EncodeCerts(chain...), key)
	if err != nil { // the error may quote the file
		return pair, &Refusal{File: p.Key, Field: "the key", Have: "invalid, or of another certificate", Want: "the unencrypted PEM key of " + p.Cert,
			Next: "Use the key that the certificate was issued for, and put the certificate before its intermediates."}
	}
	return pair, nil
}

// loadHTTPS reads the files of Options.HTTPSOnly.
func (s Scope) loadHTTPS(p Paths, now time.Time) (_ *Bundle, err error) {
	in := s.inspect()
	var trust Trust
	if p.CA != "" {
		if trust, err = in.loadTrust(p.CA, "", now); err != nil {
			return nil, err
		}
	}
	chain, err := in.readCerts(p.Cert)
	if err != nil {
		return nil, err
	}
	key, err := in.read(p.Key, suppliedKey)
	if err != nil {
		return nil, err
	}
	pair, err := p.keyPair(chain, key)
	if err := cmp.Or(err, in.judge(profile.UnusableCertificate, valid(p.Cert, chain[0], now))); err != nil {
		return nil, err
	}
	self := Identity{Cluster: trust.Cluster, Name: chain[0].Subject.CommonName}
	return &Bundle{Self: self, Leaf: chain[0], CAs: trust.CAs, pool: trust.Pool(), pair: pair, signer: chain[0], weaknesses: in.Admitted}, nil
}
