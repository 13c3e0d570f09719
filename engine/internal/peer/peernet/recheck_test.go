// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// clientNodes is a Security for which every peer is a client node whose certificate has no name.
type clientNodes struct {
	noCerts
	roots   *x509.CertPool
	revoked string
}

func (s *clientNodes) Dial(string) *tls.Config {
	return &tls.Config{RootCAs: s.roots, ServerName: "web"}
}
func (*clientNodes) Node(tls.ConnectionState) (string, error) { return "", nil }
func (*clientNodes) MayServe(tls.ConnectionState) bool        { return false }

func (s *clientNodes) revoke(c Credential, _ net.Addr) error {
	if c.Node == s.revoked {
		return ErrRevoked
	}
	return nil
}

func TestRecheck(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*clientNodes)
		holds  bool
	}{
		"the same CAs are reloaded": {func(s *clientNodes) { s.roots = s.roots.Clone() }, true},
		"another node is revoked":   {func(s *clientNodes) { s.revoked = "db" }, true},
		"the node is revoked":       {func(s *clientNodes) { s.revoked = "web" }, false},
		"the CA is removed":         {func(s *clientNodes) { s.roots = x509.NewCertPool() }, false},
		"the certificate expires":   {func(*clientNodes) { time.Sleep(2 * time.Hour) }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			public, key, _ := ed25519.GenerateKey(nil)
			template := &x509.Certificate{DNSNames: []string{"web"}, NotAfter: time.Now().Add(time.Hour)}
			der, _ := x509.CreateCertificate(rand.Reader, template, template, public, key)
			cert, err := x509.ParseCertificate(der)
			if err != nil {
				t.Fatal(err)
			}
			s := &clientNodes{roots: x509.NewCertPool()}
			s.roots.AddCert(cert)
			near, far := net.Pipe()
			peer := tls.Server(far, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}})
			go func() { _ = peer.Handshake() }()
			conn, err := (&Mux{security: s}).secure(t.Context(), near, "web", KindGossip)
			if err != nil {
				t.Fatal(err)
			}
			holds := (&Mux{security: s, revoker: s.revoke}).Recheck(conn, "web")
			_ = conn.Close()
			tc.change(s)
			if holds() != tc.holds {
				t.Errorf("%s: want %v", name, tc.holds)
			}
		})
	}
}
