// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"time"
)

// The certificate of a CA that replaces another one has an extension in which each CA signs the key of the next. A node that
// missed rotations uses it to authenticate the current CA with an earlier one. It is not a certificate chain: TLS does not
// accept a CA because of it.

// successionOID identifies that extension. It is derived from a UUID, under an arc that is reserved for such OIDs. The
// standard arc for UUIDs, 2.25, has components that are too large for Go to parse.
var successionOID = asn1.ObjectIdentifier{1, 2, 840, 113556, 1, 8000, 2554, 40213, 7718, 61042, 19377, 42859, 9310274, 5528061}

// maxEndorsements limits the size of a CA's certificate, and so how many rotations a node may miss.
const maxEndorsements = 64

// An endorsement is the signature of a CA on the key of its successor. The extension lists them, the newest first.
type endorsement struct {
	Key       []byte // SubjectPublicKeyInfo of the signer
	Signature []byte
}

func endorsed(cluster string, key []byte) []byte {
	sum := sha256.Sum256(append([]byte("holdfast CA succession\x00"+cluster+"\x00"), key...))
	return sum[:]
}

func endorsementsOf(c *x509.Certificate) []endorsement {
	for _, e := range c.Extensions {
		if !e.Id.Equal(successionOID) {
			continue
		}
		var all []endorsement
		if _, err := asn1.Unmarshal(e.Value, &all); err == nil && len(all) <= maxEndorsements {
			return all
		}
	}
	return nil
}

// Successor creates the CA that replaces ca.
func (ca *CA) Successor(now time.Time, lifetime time.Duration) (*CA, error) {
	return createCA(ca.Cluster, ca, now, lifetime)
}

// endorse returns the extension for the successor with a public key.
func (ca *CA) endorse(key []byte) (pkix.Extension, error) {
	signature, err := ecdsa.SignASN1(rand.Reader, ca.key, endorsed(ca.Cluster, key))
	if err != nil {
		return pkix.Extension{}, err
	}
	all := append([]endorsement{{ca.Cert.RawSubjectPublicKeyInfo, signature}}, endorsementsOf(ca.Cert)...)
	value, err := asn1.Marshal(all[:min(len(all), maxEndorsements)])
	return pkix.Extension{Id: successionOID, Value: value}, err
}

// Succeeds reports whether the key of the CA next replaced that of earlier, in one rotation or several.
func Succeeds(next, earlier *x509.Certificate) bool {
	id, own := authorityOf(earlier)
	if other, _ := authorityOf(next); !own || other != id {
		return false
	}
	key := next.RawSubjectPublicKeyInfo
	for _, e := range endorsementsOf(next) {
		parsed, _ := x509.ParsePKIXPublicKey(e.Key) // nil if it is invalid
		signer, ok := parsed.(*ecdsa.PublicKey)
		if !ok || !ecdsa.VerifyASN1(signer, endorsed(id.Cluster, key), e.Signature) {
			return false
		}
		if key = e.Key; bytes.Equal(key, earlier.RawSubjectPublicKeyInfo) {
			return true
		}
	}
	return false
}
