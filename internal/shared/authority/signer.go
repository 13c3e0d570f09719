// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authority

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

const (
	// Lifetime is how long an authority is valid. It is long because HTTPS clients may have a copy of its certificate.
	Lifetime = 10 * 365 * 24 * time.Hour
	// backdate is how far another host's clock may lag.
	backdate = 5 * time.Minute
)

// Terms describe the certificates that a server signs with its authority.
type Terms struct {
	// TTL is their lifetime.
	TTL time.Duration
	// ServerName is the DNS name in the certificates of servers, such as server.dc1.consul.
	ServerName string
	// Open lets anyone obtain one if the cluster requires neither a token nor a gossip key, as Consul does.
	Open bool
}

// A Signer is an authority with its key. It is safe for concurrent use.
type Signer struct {
	Authority
	Key *ecdsa.PrivateKey
}

// New creates the authority of a server. Its name constraint keeps programs that trust it, such as HTTPS clients, from accepting
// one of its certificates for the name of the servers.
func New(server string, terms Terms, now time.Time) (*Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{OrganizationalUnit: []string{unit}, CommonName: server, SerialNumber: enrollproto.KeyID(public)},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(Lifetime),
		KeyUsage:              x509.KeyUsageCertSign,
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true,
		ExcludedDNSDomains: []string{terms.ServerName},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	a, err := Parse(der)
	if err != nil {
		return nil, err
	}
	return &Signer{Authority: a, Key: key}, nil
}

// Sign returns the certificate of a client node, in DER. hosts are its IP addresses and DNS names. Those that are invalid, or would
// let the node pose as a server, are omitted.
func (s *Signer) Sign(pub crypto.PublicKey, node string, hosts []string, now time.Time, ttl time.Duration) ([]byte, error) {
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: node},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(ttl),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}
	if template.NotAfter.After(s.Cert.NotAfter) {
		template.NotAfter = s.Cert.NotAfter
	}
	for _, host := range slices.Compact(slices.Sorted(slices.Values(hosts))) {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else if s.permits(host) {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return x509.CreateCertificate(rand.Reader, template, s.Cert, pub, s.Key)
}

var dnsName = lazyregexp.New(`^(\*\.)?[a-z0-9_-]{1,63}(\.[a-z0-9_-]{1,63})*$`)

// permits reports whether a DNS name is valid and matches no excluded name. Otherwise the whole certificate would be invalid.
func (a Authority) permits(name string) bool {
	name = strings.ToLower(name)
	parent, wildcard := strings.CutPrefix(name, "*")
	matches := func(excluded string) bool {
		return strings.HasSuffix("."+name, "."+excluded) || wildcard && strings.HasSuffix(excluded, parent)
	}
	return dnsName.MatchString(name) && !slices.ContainsFunc(a.Cert.ExcludedDNSDomains, matches)
}
