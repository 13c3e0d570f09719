// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package handshake

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

func TestCauses(t *testing.T) {
	pair := func(c *testca.Cert) *tls.Certificate {
		cert, err := tls.X509KeyPair(c.Chain, c.Key)
		if err != nil {
			t.Fatal(err)
		}
		return &cert
	}
	ca, roots := testca.New(t, "ca"), x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.Root)
	server := &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*pair(ca.Issue("server"))}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: roots,
		VerifyConnection: func(tls.ConnectionState) error { return errors.New("it is revoked") },
	}
	expired := testca.Template("client")
	expired.NotAfter = time.Now().Add(-time.Second)

	with := func(cfg *tls.Config) func(net.Conn) {
		return func(conn net.Conn) { _, _ = io.Copy(io.Discard, tls.Client(conn, cfg)) }
	}
	presenting := func(cert *tls.Certificate) func(net.Conn) {
		return with(&tls.Config{InsecureSkipVerify: true, GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }})
	}
	for want, call := range map[Cause]func(net.Conn){
		Abandoned:        func(conn net.Conn) { _ = conn.Close() },
		Expired:          presenting(pair(ca.Sign(expired, nil))),
		UnknownAuthority: presenting(pair(testca.New(t, "other").Issue("client"))),
		BadCertificate:   presenting(pair(ca.Issue("client"))),
		NoCertificate:    presenting(&tls.Certificate{}),
		RefusedByCaller:  with(&tls.Config{ServerName: "server", RootCAs: x509.NewCertPool()}),
		NotTLS:           func(conn net.Conn) { _, _ = io.WriteString(conn, "GET / HTTP/1.1\r\n\r\n") },
		Protocol:         with(&tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}),
	} {
		near, far := connected(t)
		go call(far)
		conn := tls.Server(near, server)
		err := conn.HandshakeContext(t.Context())
		if got := Count(HTTPS, conn, err); got != want {
			t.Errorf("%v has the cause %q, want %q", err, got, want)
		}
	}
}

// connected returns both ends of a connection. Unlike those of net.Pipe, they can write at the same time.
func connected(t *testing.T) (near, far net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	far, err = net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	near, err = ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = near.Close(), far.Close() })
	return near, far
}
