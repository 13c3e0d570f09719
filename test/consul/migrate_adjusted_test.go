// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/google/go-cmp/cmp"
)

// startIssuer serves an ECDSA key without TLS, and returns its URL and a bearer token for the audience "consul.io".
func startIssuer(t *testing.T) (url, bearer string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	signed, err := signer.Sign(fmt.Appendf(nil, `{"sub": "web", "aud": "consul.io", "iat": %d, "exp": %d}`, time.Now().Unix()-60, time.Now().Unix()+3600))
	if err != nil {
		t.Fatal(err)
	}
	if bearer, err = signed.CompactSerialize(); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public()}}}) // a failure shows in the login
	}))
	t.Cleanup(s.Close)
	url = strings.Replace(s.URL, "127.0.0.1", "0.0.0.0", 1) // it reaches this machine, but does not count as loopback
	if proxy, _ := http.ProxyFromEnvironment(httptest.NewRequest(http.MethodGet, url, nil)); proxy != nil {
		t.Skip("requests for the key would go to a proxy")
	}
	return url, bearer
}

// expectNoWrites checks that a migration would change nothing but binding rules, which get new IDs on the way back.
func (p pair) expectNoWrites(flags ...string) {
	p.t.Helper()
	var plan struct {
		Counts []struct {
			Kind                         string
			Create, Update, Delete, Keep int
		}
	}
	text := p.migrate(append(flags, "-dry-run", "-overwrite", "-prune", "-json")...)
	if err := json.Unmarshal([]byte(text), &plan); err != nil || len(plan.Counts) == 0 {
		p.t.Fatal(text, err)
	}
	for _, c := range plan.Counts {
		if c.Kind != "binding-rule" && c.Create+c.Update+c.Delete+c.Keep > 0 {
			p.t.Fatalf("%v: %s", flags, text)
		}
	}
}

// Objects for which Holdfast has stricter rules, and tokens of logins, work in both clusters, and cause no difference.
func TestMigrateAdjustedObjects(t *testing.T) {
	t.Parallel()
	if isOldConsul(t) {
		t.Skip("it has no JWT auth methods")
	}
	const accessor = "ABCDEF00-0000-4000-8000-000000000001"
	p := startPair(t)
	url, bearer := startIssuer(t)
	addMethod := func(s *server, name, ttl, config string) {
		s.create(t, http.MethodPut, "/v1/acl/auth-method", fmt.Sprintf(`{"Name": %q, "Type": "jwt", "MaxTokenTTL": %q, "Config": {"JWKSURL": %q, %s}}`, name, ttl, url, config))
		s.create(t, http.MethodPut, "/v1/acl/binding-rule", fmt.Sprintf(`{"AuthMethod": %q, "BindType": "role", "BindName": "${value.name}"}`, name))
	}
	login := func(s *server, method string) identifiers {
		t.Helper()
		token := s.create(t, http.MethodPost, "/v1/acl/login", fmt.Sprintf(`{"AuthMethod": %q, "BearerToken": %q}`, method, bearer))
		s.expectStatus(t, "/v1/kv/web", token.SecretID, http.StatusOK)
		return token
	}
	p.consul.must(t, http.MethodPut, "/v1/kv/web", rootToken, "v")
	p.consul.create(t, http.MethodPut, "/v1/acl/policy", `{"Name": "web", "Rules": "key \"web\" { policy = \"read\" }"}`)
	p.consul.create(t, http.MethodPut, "/v1/acl/role", `{"Name": "web", "Policies": [{"Name": "web"}]}`)
	addMethod(p.consul, "nomad", "0s", `"boundaudiences": "consul.io", "ClaimMappings": [{"sub": "name"}], "ClockSkewLeeway": "1000"`)
	addMethod(p.consul, "retired", "0s", `"ClaimMappings": {"sub": "name"}`)
	old := login(p.consul, "nomad")
	p.consul.create(t, http.MethodPut, "/v1/acl/token", `{"AccessorID": "`+accessor+`"}`)
	p.consul.create(t, http.MethodPost, "/v1/query", `{"Name": "db", "Template": {"Regexp": "unused"}, "Service": {"Service": "db"}}`)
	p.consul.must(t, http.MethodPut, "/v1/catalog/register", rootToken, `{"Node": "db1", "Address": "192.0.2.1", "Check": {"Name": "up", "Status": "unknown"}}`)
	original := p.consul.must(t, http.MethodGet, "/v1/acl/auth-method/nomad", rootToken, "")

	expectText(t, p.migrate("-allow-unfenced", "-secrets", "readable"),
		"found no difference", `"nomad" gets AllowPlaintext`, "all algorithms", "lower case", "Template.Regexp", "status warning")
	p.expectNoWrites()
	p.expectNoWrites("-reverse")

	const strict = `"AllowPlaintext": true, "BoundAudiences": ["consul.io"], "ClaimMappings": {"sub": "name"}, "ClockSkewLeeway": "30s", "JWTSupportedAlgs": ["EdDSA", "ES256"], "OIDCClientID": ""`
	addMethod(p.holdfast, "hour", "1h", strict)
	addMethod(p.holdfast, "minute", "1m", strict)
	tokens := []identifiers{old, login(p.holdfast, "nomad"), login(p.holdfast, "hour")}
	expiring := login(p.holdfast, "minute")
	p.holdfast.must(t, http.MethodDelete, "/v1/acl/auth-method/retired", rootToken, "")
	p.holdfast.must(t, http.MethodPut, "/v1/acl/token/"+strings.ToLower(accessor), rootToken, `{"Description": "changed"}`)

	expectText(t, p.migrate("-reverse", "-overwrite", "-prune"), "found no difference", "logins to Holdfast (2)")
	type content struct {
		AccessorID     string
		Roles          []struct{ Name string }
		Local          bool
		ExpirationTime time.Time
	}
	self := func(s *server, secret string) (c content) {
		if err := json.Unmarshal([]byte(s.must(t, http.MethodGet, "/v1/acl/token/self", secret, "")), &c); err != nil {
			t.Fatal(err)
		}
		return c
	}
	for _, token := range tokens {
		p.consul.expectStatus(t, "/v1/kv/web", token.SecretID, http.StatusOK)
		if d := cmp.Diff(self(p.holdfast, token.SecretID), self(p.consul, token.SecretID)); d != "" {
			t.Error(d)
		}
	}
	p.consul.expectStatus(t, "/v1/kv/web", expiring.SecretID, http.StatusForbidden)
	p.consul.expectStatus(t, "/v1/acl/auth-method/retired", rootToken, http.StatusNotFound)
	expectText(t, p.consul.must(t, http.MethodGet, "/v1/acl/token/"+accessor, rootToken, ""), "changed")
	expectText(t, p.consul.must(t, http.MethodGet, "/v1/acl/auth-method/nomad", rootToken, ""), original)
	p.holdfast.must(t, http.MethodDelete, "/v1/acl/auth-method/minute", rootToken, "") // with its token, which only Holdfast has
	p.consul.must(t, http.MethodDelete, "/v1/acl/auth-method/minute", rootToken, "")
	p.expectNoWrites()
	p.expectNoWrites("-reverse")

	// Consul logs out only its own logins. In Holdfast, the others remain logins after a second migration.
	login(p.consul, "hour")
	p.consul.must(t, http.MethodPost, "/v1/acl/logout", old.SecretID, "")
	if r, err := p.consul.try(http.MethodPost, "/v1/acl/logout", tokens[1].SecretID, ""); err != nil || r.status != http.StatusForbidden {
		t.Errorf("the logout of an ordinary token: %d %v", r.status, err)
	}
	expectText(t, p.migrate("-allow-unfenced", "-overwrite", "-prune", "-prune-uncopied"), "found no difference")
	p.holdfast.must(t, http.MethodPost, "/v1/acl/logout", tokens[1].SecretID, "")
}
