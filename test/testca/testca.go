// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package testca is an external certificate authority for tests. It shares no code with package pki, and issues certificates
// like those of Consul, Vault and company PKIs.
package testca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// A Cert is a certificate with its key, in PEM.
type Cert struct {
	// Root is the root CA. Chain is the certificate followed by its intermediates, and is empty for a root.
	Root, Chain, Key []byte

	tb     testing.TB
	cert   *x509.Certificate
	signer crypto.Signer
}

// New returns a root CA.
func New(tb testing.TB, name string) *Cert { return (&Cert{tb: tb}).Intermediate(name, 24*time.Hour) }

// Intermediate returns a CA that c has signed.
func (c *Cert) Intermediate(name string, lifetime time.Duration) *Cert {
	return c.Sign(&x509.Certificate{Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(lifetime), IsCA: true, KeyUsage: x509.KeyUsageCertSign}, nil)
}

// Issue returns a certificate for the DNS names and 127.0.0.1.
func (c *Cert) Issue(names ...string) *Cert { return c.Sign(Template(names...), nil) }

// Template returns what Issue signs.
func Template(names ...string) *x509.Certificate {
	return &x509.Certificate{
		Subject: pkix.Name{CommonName: names[0]}, DNSNames: names, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(12 * time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
}

// Sign returns a certificate for key, or for a new ECDSA key if that is nil.
func (c *Cert) Sign(template *x509.Certificate, key crypto.Signer) *Cert {
	var err error
	if key == nil {
		key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		c.check(err)
	}
	template.NotBefore, template.BasicConstraintsValid = time.Now().Add(-time.Hour), true
	parent, signer := c.cert, c.signer
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	c.check(err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	c.check(err)
	next := &Cert{Root: c.Root, Key: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret}), tb: c.tb, signer: key}
	next.cert, err = x509.ParseCertificate(der)
	c.check(err)
	if text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}); c.cert == nil {
		next.Root = text
	} else {
		next.Chain = append(text, c.Chain...)
	}
	return next
}

// Write writes ca.crt, node.crt and node.key to dir.
func (c *Cert) Write(dir string) {
	c.check(os.MkdirAll(dir, 0o700))
	for name, text := range map[string][]byte{"ca.crt": c.Root, "node.crt": c.Chain, "node.key": c.Key} {
		c.check(os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
}

func (c *Cert) check(err error) {
	c.tb.Helper()
	if err != nil {
		c.tb.Fatal(err)
	}
}
