// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package login

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"maps"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Validities returns the fields of a method's Config that stop working on a date. The dates of certificates among
// JWTValidationPubKeys do not count, because only their keys are used.
func Validities(m *api.ACLAuthMethod) map[string]health.Validity {
	var c struct{ CACert, JWKSCACert, OIDCDiscoveryCACert, ServiceAccountJWT string }
	_ = json.Unmarshal(m.Config, &c) // it was validated when it was stored
	all := map[string]health.Validity{
		"CACert": lastCA(c.CACert), "JWKSCACert": lastCA(c.JWKSCACert), "OIDCDiscoveryCACert": lastCA(c.OIDCDiscoveryCACert),
		"ServiceAccountJWT": validityOfJWT(c.ServiceAccountJWT),
	}
	maps.DeleteFunc(all, func(_ string, v health.Validity) bool { return v.Until.IsZero() })
	return all
}

// lastCA returns the validity of the certificate that expires last, because a bundle keeps old CAs during a rotation.
func lastCA(bundle string) (last health.Validity) {
	for block, rest := pem.Decode([]byte(bundle)); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil && c.NotAfter.After(last.Until) {
			last = health.Validity{From: c.NotBefore, Until: c.NotAfter}
		}
	}
	return last
}

// validityOfJWT reads the dates of a token that an operator has supplied. They grant nothing, so the signature is not checked.
func validityOfJWT(text string) health.Validity {
	var claims jwt.Claims
	token, err := jwt.ParseSigned(text, []jose.SignatureAlgorithm{jose.RS256, jose.ES256, jose.ES384, jose.ES512})
	if err != nil || token.UnsafeClaimsWithoutVerification(&claims) != nil {
		return health.Validity{}
	}
	return health.Validity{From: claims.IssuedAt.Time(), Until: claims.Expiry.Time()}
}
