// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// An Issuer signs certificates on a server. It implements node.Issuer, and reads the CA key for each request.
type Issuer struct {
	// Certs are the server's own certificates.
	Certs *pki.Certs
	// Dir contains the key of the cluster's own CA.
	Dir pki.Dir
	// ExternalKey is the file with the key of an external CA, whose certificates get the names of Scope.
	ExternalKey string
	Scope       pki.Scope
	// TTL is the lifetime of a certificate.
	TTL time.Duration
	// KeyOptional leaves the signing to the server's enrollment authority while ExternalKey is not usable.
	KeyOptional bool
	// Open is as in authority.Terms.
	Open bool
}

// TLS returns a configuration that presents the server's certificate and its CAs, and requests no client certificate.
func (i *Issuer) TLS() *tls.Config {
	b := i.Certs.Current()
	own := b.Certificate()
	own.Certificate = slices.Clone(own.Certificate)
	for _, ca := range b.CAs {
		own.Certificate = append(own.Certificate, ca.Raw)
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{own}, NextProtos: []string{enrollproto.ALPN}, SessionTicketsDisabled: true}
}

// Check returns an error if the server cannot sign.
func (i *Issuer) Check() error { return i.CheckWith(i.Certs.Current().CAs) }

// CheckWith is Check for a server that trusts cas. It does not use Certs.
func (i *Issuer) CheckWith(cas []*x509.Certificate) error {
	if i.mayDelegate(cas) {
		return nil
	}
	_, err := i.open(cas)
	return err
}

func (i *Issuer) mayDelegate(cas []*x509.Certificate) bool { return i.KeyOptional && allExternal(cas) }

// Delegation returns the terms for the server's enrollment authority, and whether that must sign.
func (i *Issuer) Delegation() (_ authority.Terms, delegates bool) {
	name := "server." + cmp.Or(i.Scope.Datacenter, "dc1") + "." + cmp.Or(strings.Trim(i.Scope.Domain, "."), "consul")
	terms := authority.Terms{TTL: i.TTL, ServerName: strings.ToLower(name), Open: i.Open}
	cas := i.Certs.Current().CAs
	if !i.mayDelegate(cas) {
		return terms, false
	}
	_, err := i.open(cas)
	return terms, err != nil
}

// KeyFault returns why an optional key of the CA is not usable. It is nil if there is no such file.
func (i *Issuer) KeyFault() error {
	cas := i.Certs.Current().CAs
	if !i.mayDelegate(cas) {
		return nil
	}
	_, err := i.Scope.OpenCA(i.ExternalKey, cas)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// External reports whether all of the server's CAs are external.
func (i *Issuer) External() bool { return allExternal(i.Certs.Current().CAs) }

func allExternal(cas []*x509.Certificate) bool {
	return !slices.ContainsFunc(cas, func(ca *x509.Certificate) bool { return !pki.IsExternal(ca) })
}

// A signer is the cluster's own CA, or an external one.
type signer interface {
	SignClientNode(pub crypto.PublicKey, name string, hosts []string, now time.Time, lifetime time.Duration) (*x509.Certificate, error)
}

func (i *Issuer) open(cas []*x509.Certificate) (signer, error) {
	if allExternal(cas) {
		ca, err := i.Scope.OpenCA(i.ExternalKey, cas)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, &enrollproto.Refusal{Why: "the server does not have the key of its CA",
				Next: "Copy that key to " + i.ExternalKey + " on every server, with mode 0600, or set auto_encrypt.ca_key_file."}
		}
		return ca, err
	}
	ca, err := i.Dir.OpenSigner(cas, time.Now())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, &enrollproto.Refusal{Why: "the server does not have the key of the cluster's CA",
			Next: "Apply the cluster again. Without agents, put ca.key and host.key in the directory of the server's ca.crt."}
	}
	return ca, err
}

// Sign returns the certificate of a client node, in DER.
func (i *Issuer) Sign(csr []byte, node string, hosts []string) ([]byte, error) {
	key, err := pki.RequestedKey(csr)
	if err != nil {
		return nil, &enrollproto.Refusal{Why: "the certificate request is invalid: " + err.Error(), Next: "Use an ECDSA key on P-256."}
	}
	ca, err := i.open(i.Certs.Current().CAs)
	if err != nil {
		return nil, err
	}
	cert, err := ca.SignClientNode(key, node, hosts, time.Now(), i.TTL)
	if err != nil {
		return nil, err
	}
	return cert.Raw, nil
}
