// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"fmt"
	"net"
	"net/url"
	"time"
)

// Default lifetimes.
const (
	CALifetime   = 10 * 365 * 24 * time.Hour
	LeafLifetime = 365 * 24 * time.Hour

	// backdate is how far another host's clock may lag.
	backdate = 5 * time.Minute
)

// CA signs the certificates of one cluster. Safe for concurrent use.
type CA struct {
	Cert    *x509.Certificate
	Cluster string
	key     *ecdsa.PrivateKey
}

// NewKey generates a key for a certificate or a CA.
func NewKey() (*ecdsa.PrivateKey, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// NewCA creates the CA of a cluster.
func NewCA(cluster string, now time.Time, lifetime time.Duration) (*CA, error) {
	return createCA(cluster, nil, now, lifetime)
}

// createCA creates a CA, as the successor of previous unless that is nil.
func createCA(cluster string, previous *CA, now time.Time, lifetime time.Duration) (*CA, error) {
	id := Identity{Cluster: cluster, Role: Authority}
	if err := id.check(); err != nil {
		return nil, err
	}
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	// Each CA of a cluster has a unique subject, so that a listener's certificate request in the handshake shows which
	// CAs it trusts.
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return nil, err
	}
	mark := sha256.Sum256(public)
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"Holdfast"}, CommonName: "Holdfast CA " + cluster, SerialNumber: hex.EncodeToString(mark[:8])},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(lifetime),
		URIs:                  []*url.URL{id.uri()},
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true, IsCA: true, MaxPathLenZero: true, // signs only leaf certificates
	}
	if previous != nil {
		succession, err := previous.endorse(public)
		if err != nil {
			return nil, err
		}
		template.ExtraExtensions = []pkix.Extension{succession}
	}
	cert, err := create(template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	return &CA{Cert: cert, Cluster: cluster, key: key}, nil
}

// Sign issues a certificate for a key. All its attributes come from the caller, and none from the key's holder. hosts
// are the IP addresses and DNS names of a node. The certificate expires no later than the CA.
func (ca *CA) Sign(pub crypto.PublicKey, id Identity, hosts []string, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	return ca.sign(pub, id, string(id.Role), hosts, now, lifetime)
}

// SignClientNode is like Sign, for a node that must never be a server.
func (ca *CA) SignClientNode(pub crypto.PublicKey, name string, hosts []string, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	return ca.sign(pub, Identity{Cluster: ca.Cluster, Role: Node, Name: name}, clientNodeUnit, hosts, now, lifetime)
}

func (ca *CA) sign(pub crypto.PublicKey, id Identity, unit string, hosts []string, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	if err := id.check(); err != nil {
		return nil, err
	}
	if id.Cluster != ca.Cluster {
		return nil, fmt.Errorf("the CA belongs to cluster %s, but the certificate would be for %s", ca.Cluster, id.Cluster)
	}
	template := &x509.Certificate{
		Subject:   pkix.Name{Organization: []string{"Holdfast"}, OrganizationalUnit: []string{unit}, CommonName: id.Name},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(lifetime),
		URIs:        []*url.URL{id.uri()},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}, BasicConstraintsValid: true,
	}
	limitValidity(template, ca.Cert)
	switch id.Role {
	case Node:
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		template.DNSNames = []string{id.DNSName()}
		addHosts(template, hosts)
	case Client:
		if len(hosts) > 0 {
			return nil, fmt.Errorf("a client certificate cannot have an address: %q", hosts)
		}
	default:
		return nil, fmt.Errorf("a CA cannot sign a %s", id.Role)
	}
	return create(template, ca.Cert, pub, ca.key)
}

// limitValidity keeps the validity of a certificate within that of its CA.
func limitValidity(template, ca *x509.Certificate) {
	if template.NotBefore.Before(ca.NotBefore) {
		template.NotBefore = ca.NotBefore
	}
	if template.NotAfter.After(ca.NotAfter) {
		template.NotAfter = ca.NotAfter
	}
}

// addHosts adds IP addresses and DNS names to a certificate.
func addHosts(template *x509.Certificate, hosts []string) {
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, h)
		}
	}
}

func create(template, parent *x509.Certificate, pub crypto.PublicKey, key crypto.Signer) (*x509.Certificate, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, parent, pub, key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

// NewRequest creates a certificate signing request. It proves possession of the key and contains no names.
func NewRequest(key *ecdsa.PrivateKey) (der []byte, err error) {
	return x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)
}

// RequestedKey verifies the signature of a certificate signing request and returns its public key.
func RequestedKey(der []byte) (crypto.PublicKey, error) {
	r, err := x509.ParseCertificateRequest(der)
	if err != nil {
		return nil, err
	}
	if err := r.CheckSignature(); err != nil {
		return nil, err
	}
	if pub, ok := r.PublicKey.(*ecdsa.PublicKey); !ok || pub.Curve != elliptic.P256() {
		return nil, fmt.Errorf("the key is %T: an ECDSA key on P-256 is required", r.PublicKey)
	}
	return r.PublicKey, nil
}

func sameKey(a, b crypto.PublicKey) bool {
	x, err := x509.MarshalPKIXPublicKey(a)
	if err != nil {
		return false
	}
	y, err := x509.MarshalPKIXPublicKey(b)
	return err == nil && bytes.Equal(x, y)
}
