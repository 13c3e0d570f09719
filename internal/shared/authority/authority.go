// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package authority creates and recognizes enrollment authorities, which sign the certificates of client nodes if the servers lack
// the key of their external CA. Each server has its own. Only the certificates are replicated, as cluster settings.
//
// # Guarantees
//
// A certificate of an authority can never be a server's, even if its key is stolen. X.509 requires the issuer in a certificate to
// equal the subject of its CA, and an authority cannot have intermediates. Every certificate that it verifies therefore has the mark
// that IssuerOf finds, and package pki makes its holder a client node without looking at its names. That does not depend on which
// authorities are trusted, so it also holds for a connection whose authority has just been dropped.
//
// The package stores nothing.
package authority

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// unit is the organizational unit in the subject of every authority. The subject's serial number is the ID, and its common name the
// server.
const unit = "Holdfast enrollment authority"

// An Authority is the public part of an enrollment authority.
type Authority struct {
	Cert *x509.Certificate
	// Retired is when it stopped signing, or zero. Its certificates remain valid.
	Retired time.Time
}

// ID identifies the authority's key.
func (a Authority) ID() string { return a.Cert.Subject.SerialNumber }

// Server returns the name of the server that has the key.
func (a Authority) Server() string { return a.Cert.Subject.CommonName }

// Active reports whether the authority is not retired.
func (a Authority) Active() bool { return a.Retired.IsZero() }

// Parse returns the authority with a certificate in DER. It refuses one for which the guarantees would not hold.
func Parse(der []byte) (Authority, error) {
	cert, err := x509.ParseCertificate(der)
	switch {
	case err != nil:
		return Authority{}, fmt.Errorf("reading an enrollment authority: %w", err)
	case !slices.Contains(cert.Subject.OrganizationalUnit, unit):
		return Authority{}, errors.New("the certificate is not that of an enrollment authority")
	case cert.Subject.SerialNumber != enrollproto.KeyID(cert.RawSubjectPublicKeyInfo):
		return Authority{}, errors.New("the ID of the enrollment authority is not that of its key")
	case !cert.BasicConstraintsValid || !cert.IsCA || !cert.MaxPathLenZero:
		return Authority{}, errors.New("the enrollment authority is not a CA for leaf certificates only")
	}
	if id, _ := IssuerOf(cert); id != cert.Subject.SerialNumber { // TLS also accepts a trusted certificate itself as a leaf
		return Authority{}, errors.New("the enrollment authority is not its own issuer")
	}
	return Authority{Cert: cert}, nil
}

// IssuerOf returns the ID of the authority that a certificate names as its issuer. It does not verify the signature.
func IssuerOf(leaf *x509.Certificate) (id string, ok bool) {
	if !slices.Contains(leaf.Issuer.OrganizationalUnit, unit) {
		return "", false
	}
	return leaf.Issuer.SerialNumber, true
}
