// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"crypto/tls"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// An Issuer signs certificates on a server. It implements node.Issuer, and reads the CA key for each request.
type Issuer struct {
	// Certs are the server's own certificates.
	Certs *pki.Certs
	// Dir contains the CA key.
	Dir pki.Dir
	// TTL is the lifetime of a certificate.
	TTL time.Duration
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
func (i *Issuer) Check() error {
	_, err := i.open()
	return err
}

func (i *Issuer) open() (*pki.CA, error) {
	ca, err := i.Dir.OpenSigner(i.Certs.Current().CAs, time.Now())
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
	ca, err := i.open()
	if err != nil {
		return nil, err
	}
	cert, err := ca.SignClientNode(key, node, hosts, time.Now(), i.TTL)
	if err != nil {
		return nil, err
	}
	return cert.Raw, nil
}
