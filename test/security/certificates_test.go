// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package security

import (
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// certificates are the CA of a cell, and that of another cluster. Their keys are in no file.
type certificates struct{ own, other *testca.Cert }

func newCertificates(t *testing.T) certificates {
	return certificates{own: testca.New(t, "production"), other: testca.New(t, "staging")}
}

func (cs certificates) issuer(flaw Flaw) *testca.Cert {
	if flaw == OtherCA {
		return cs.other
	}
	return cs.own
}

// write writes the files of a node.
func (cs certificates) write(c Cell, n Node, dir string) error {
	template := testca.Template("server.dc1.consul", "localhost")
	switch {
	case c.Has(HostNames):
		template = testca.Template(n.Name+".example.com", "localhost")
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(n.Address))
	case n.Role == ClientNode || n.Flaw == ClientCertificate:
		template = testca.Template("client.dc1.consul", "localhost")
	}
	cert := cs.issuer(n.Flaw).Sign(template, nil)
	if n.Flaw == OtherCA { // it trusts the cluster, so that only the cluster can refuse
		cert.Root = slices.Concat(cs.other.Root, cs.own.Root)
	}
	cert.Write(dir)
	if c.Has(ReadableKeyFile) {
		return os.Chmod(filepath.Join(dir, "node.key"), 0o644)
	}
	return nil
}

// caller returns the TLS configuration of a caller. It accepts any node, because some of them have wrong certificates.
func (cs certificates) caller(flaw Flaw) *tls.Config {
	config := &tls.Config{InsecureSkipVerify: true}
	if flaw == NoCertificate {
		return config
	}
	cert := cs.issuer(flaw).Issue("cli.dc1.consul")
	pair, err := tls.X509KeyPair(cert.Chain, cert.Key)
	// Like curl, it presents its certificate even if the node asks for another CA.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, err }
	return config
}
