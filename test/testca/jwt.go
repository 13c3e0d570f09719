// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package testca

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"maps"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// An Issuer signs JSON web tokens with ES256.
type Issuer struct {
	tb  testing.TB
	key *ecdsa.PrivateKey
	id  string
}

// NewIssuer returns an issuer with a new key.
func NewIssuer(tb testing.TB) *Issuer {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		tb.Fatal(err)
	}
	return &Issuer{tb, key, rand.Text()}
}

// PublicKey returns the key in PEM format.
func (i *Issuer) PublicKey() string {
	der, err := x509.MarshalPKIXPublicKey(i.key.Public())
	if err != nil {
		i.tb.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der}))
}

// JWK returns the public key with its ID.
func (i *Issuer) JWK() jose.JSONWebKey { return jose.JSONWebKey{Key: i.key.Public(), KeyID: i.id} }

// Config returns the Config of an auth method that trusts the issuer, with more fields.
func (i *Issuer) Config(more map[string]any) json.RawMessage {
	config := map[string]any{"JWTValidationPubKeys": []string{i.PublicKey()}, "JWTSupportedAlgs": []string{"ES256"}}
	maps.Copy(config, more)
	text, err := json.Marshal(config)
	if err != nil {
		i.tb.Fatal(err)
	}
	return text
}

// Sign returns a token that is valid for an hour, unless the claims say otherwise. A nil claim is omitted.
func (i *Issuer) Sign(claims map[string]any) string {
	all := map[string]any{"iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: i.key, KeyID: i.id}}, nil)
	if err != nil {
		i.tb.Fatal(err)
	}
	token, err := jwt.Signed(signer).Claims(all).Serialize()
	if err != nil {
		i.tb.Fatal(err)
	}
	return token
}
