// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"net/http"
	"testing"
)

// signingKey returns the fixed key of the issuer that the dataset's auth methods trust.
func (s dataset) signingKey() ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(s))
	return ed25519.NewKeyFromSeed(seed[:])
}

// authMethod returns the definition of an auth method that accepts the dataset's JWTs.
func (s dataset) authMethod(t *testing.T, name string) string {
	t.Helper()
	der, err := x509.MarshalPKIXPublicKey(s.signingKey().Public())
	if err != nil {
		t.Fatal(err)
	}
	return s.expand(fmt.Sprintf(`{"Name": %q, "Type": "jwt", "DisplayName": "CI", "Description": "jobs", "Config": {"JWTValidationPubKeys": [%q],
		"JWTSupportedAlgs": ["EdDSA"], "BoundIssuer": "@", "BoundAudiences": ["holdfast"], "ClaimMappings": {"sub": "job"}, "ListClaimMappings": {"groups": "groups"}}}`,
		name, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})))
}

// loginRequest returns the body of a login with a JWT that expires in the year 2100.
func (s dataset) loginRequest(method, group string) string {
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Sprintf(`{"iss": %q, "aud": "holdfast", "sub": "deploy", "groups": [%q], "nbf": 1, "exp": 4102444800}`, s, group)
	signed := encode([]byte(`{"alg": "EdDSA", "typ": "JWT"}`)) + "." + encode([]byte(claims))
	return fmt.Sprintf(`{"AuthMethod": %q, "BearerToken": "%s.%s", "Meta": {"run": "1"}}`, s.expand(method), signed, encode(ed25519.Sign(s.signingKey(), []byte(signed))))
}

// login returns the secret of a new login token.
func (s dataset) login(t *testing.T, p *process, method string) string {
	t.Helper()
	r, err := p.as(t, "", "POST", "/v1/acl/login", s.loginRequest(method, "writers"))
	if err != nil {
		t.Fatal(err)
	}
	return decode[struct{ SecretID string }](t, r.body).SecretID
}

// writeLogins creates auth methods, binding rules and login tokens, and deletes one of each. The servers choose the
// secrets, which are therefore stored in keys.
func (s dataset) writeLogins(t *testing.T, p *process) {
	t.Helper()
	rule := func(method, fields string) string {
		return p.create(t, "PUT", "/v1/acl/binding-rule", s.expand(`{"AuthMethod": "`+method+`", `+fields+`}`))
	}
	for _, method := range []string{"@", "@-deleted"} {
		p.must(t, "PUT", "/v1/acl/auth-method", s.authMethod(t, method))
		rule(method, `"Description": "writers", "Selector": "writers in list.groups", "BindType": "role", "BindName": "@"`)
	}
	rule("@", `"Selector": "writers in list.groups", "BindType": "service", "BindName": "@-${value.job}"`)
	p.must(t, "DELETE", "/v1/acl/binding-rule/"+rule("@", `"BindType": "policy", "BindName": "global-management"`), "")

	for name, method := range map[string]string{"valid": "@", "logged-out": "@", "orphaned": "@-deleted"} {
		p.must(t, "PUT", s.expand("/v1/kv/@/logins/"+name), s.login(t, p, method))
	}
	if _, err := p.as(t, s.loginSecret(t, p, "logged-out"), "POST", "/v1/acl/logout", ""); err != nil {
		t.Fatal(err)
	}
	p.must(t, "DELETE", s.expand("/v1/acl/auth-method/@-deleted"), "")
}

func (s dataset) loginSecret(t *testing.T, p *process, name string) string {
	t.Helper()
	return p.must(t, "GET", s.expand("/v1/kv/@/logins/"+name+"?raw"), "")
}

// loginPaths return what writeLogins stored.
var loginPaths = []string{"/v1/acl/auth-method/@", "/v1/acl/auth-method/@-deleted", "/v1/acl/binding-rules?authmethod=@", "/v1/acl/tokens?authmethod=@"}

// checkLogins checks that the stored login tokens are in effect, and that the auth method and its rules issue new ones.
func (s dataset) checkLogins(t *testing.T, p *process) {
	t.Helper()
	fresh := s.login(t, p, "@")
	s.checkStatuses(t, p, []access{
		{"stored login token", s.loginSecret(t, p, "valid"), "GET", "/v1/kv/@/value", http.StatusOK},
		{"token after a logout", s.loginSecret(t, p, "logged-out"), "GET", "/v1/kv/@/value", http.StatusForbidden},
		{"token of a deleted auth method", s.loginSecret(t, p, "orphaned"), "GET", "/v1/kv/@/value", http.StatusForbidden},
		{"new login token", fresh, "GET", "/v1/kv/@/value", http.StatusOK},
		{"permission of a deleted binding rule", fresh, "PUT", "/v1/kv/other", http.StatusForbidden},
		{"logout", fresh, "POST", "/v1/acl/logout", http.StatusOK},
	})
	if r, err := p.as(t, "", "POST", "/v1/acl/login", s.loginRequest("@", "readers")); r.status != http.StatusForbidden {
		t.Errorf("%s, dataset %s: a login that matches no binding rule has status %d: %v", p.name, s, r.status, err)
	}
}

// checkLoginCascade deletes the auth method, which must delete its login tokens.
func (s dataset) checkLoginCascade(t *testing.T, p *process) {
	t.Helper()
	p.must(t, "DELETE", s.expand("/v1/acl/auth-method/@"), "")
	s.checkStatuses(t, p, []access{{"token that outlived its auth method", s.loginSecret(t, p, "valid"), "GET", "/v1/kv/@/value", http.StatusForbidden}})
}
