// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// NamesDatacenter reports whether the certificate can identify a server to other datacenters. One of a cluster's own CA cannot.
func (b *Bundle) NamesDatacenter() bool { return b.checkServerOf(b.Leaf, b.scope.Datacenter) == nil }

// WANServer returns the configuration of a listener for the servers of all datacenters that share an external CA.
func (c *Certs) WANServer() *tls.Config {
	return c.follow(func(b *Bundle) *tls.Config {
		cfg := b.config("http/1.1")
		cfg.ClientAuth = tls.RequireAnyClientCert // the chain is verified below
		cfg.VerifyConnection = b.verifyWAN("", x509.ExtKeyUsageClientAuth)
		return cfg
	})
}

// WANDial returns the configuration for one connection to such a listener. It accepts only servers of the datacenter, or
// of any if that is empty.
func (c *Certs) WANDial(datacenter string) *tls.Config {
	b := c.current.Load()
	cfg := b.config("http/1.1")
	cfg.InsecureSkipVerify = true // wildcards must not match; the chain is verified below
	cfg.VerifyConnection = b.verifyWAN(datacenter, x509.ExtKeyUsageServerAuth)
	return cfg
}

func (b *Bundle) verifyWAN(datacenter string, usage x509.ExtKeyUsage) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return errors.New("the peer has no certificate")
		}
		leaf := s.PeerCertificates[0]
		if _, err := leaf.Verify(x509.VerifyOptions{Roots: b.pool, Intermediates: poolOf(s.PeerCertificates[1:]), KeyUsages: []x509.ExtKeyUsage{usage}}); err != nil {
			return err
		}
		return b.checkServerOf(leaf, datacenter)
	}
}

// checkServerOf checks that a certificate is that of a server of the datacenter, or of any if that is empty. It does not
// verify the chain.
func (b *Bundle) checkServerOf(leaf *x509.Certificate, datacenter string) error {
	nameIn := func(datacenter string) string {
		return Scope{Datacenter: datacenter, Domain: b.scope.Domain}.name("server")
	}
	grants := func(name string) bool {
		labels := strings.Split(name, ".")
		return len(labels) > 2 && labels[1] != "*" && strings.EqualFold(name, nameIn(cmp.Or(datacenter, labels[1])))
	}
	if !hasExternalIssuer(leaf, b.CAs) || !slices.ContainsFunc(leaf.DNSNames, grants) {
		return fmt.Errorf("the certificate lacks the name %s from an external CA", nameIn(cmp.Or(datacenter, "<datacenter>")))
	}
	return nil
}
