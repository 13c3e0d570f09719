// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

func jwtMethod(config string) *api.ACLAuthMethod {
	return &api.ACLAuthMethod{Name: "m", Type: api.AuthMethodJWT, Config: json.RawMessage(config)}
}

func TestMethodForHoldfast(t *testing.T) {
	const rs256 = `"JWTSupportedAlgs":["RS256"]`
	for _, tc := range []struct{ config, want, warning string }{
		{`{"JWKSURL":"https://a",` + rs256 + `}`, `{"JWKSURL":"https://a",` + rs256 + `}`, ""},
		{`{"JWKSURL":"http://127.0.0.1:1",` + rs256 + `}`, `{"JWKSURL":"http://127.0.0.1:1",` + rs256 + `}`, ""},
		{`{"jwksurl":"HTTP://a",` + rs256 + `}`, `{"AllowPlaintext":true,"JWKSURL":"HTTP://a",` + rs256 + `}`, "JWKSURL does not use TLS"},
		{`{"OIDCDiscoveryURL":"http://a"}`, `{"AllowPlaintext":true,"OIDCDiscoveryURL":"http://a"}`, "OIDCDiscoveryURL does not use TLS"},
		{`{"Host":"http://a",` + rs256 + `}`, `{"AllowPlaintext":true,"Host":"http://a",` + rs256 + `}`, "Host does not use TLS"},
		{`{}`, `{"JWTSupportedAlgs":["RS256","RS384","RS512","ES256","ES384","ES512","PS256","PS384","PS512","EdDSA"]}`, "all algorithms"},
		{`{"BoundAudiences":7,"JWTSupportedAlgs":"RS256"}`, `{"BoundAudiences":["7"],` + rs256 + `}`, ""},
		{`{"ClaimMappings":[{"a":"b"},{"c":""}],` + rs256 + `}`, `{"ClaimMappings":{"a":"b"},` + rs256 + `}`, ""},
		{`{"ClockSkewLeeway":"30","ExpirationLeeway":3e10,` + rs256 + `}`, `{"ClockSkewLeeway":30,"ExpirationLeeway":30000000000,` + rs256 + `}`, ""},
		{`{"Unknown":1,` + rs256 + `}`, `{` + rs256 + `,"Unknown":1}`, ""},
		{`[]`, `[]`, ""},
	} {
		got, warnings := methodForHoldfast(jwtMethod(tc.config))
		if string(got.Config) != tc.want || !strings.Contains(strings.Join(warnings, ""), tc.warning) || (len(warnings) == 0) != (tc.warning == "") {
			t.Errorf("%s: got %s, %q", tc.config, got.Config, warnings)
		}
	}
}

func TestMethodForConsul(t *testing.T) {
	for _, tc := range []struct{ config, want, refusal string }{
		{`{"allowplaintext":true,"JWKSURL":"http://a"}`, `{"JWKSURL":"http://a"}`, ""},
		{`{"ClockSkewLeeway":"30s","NotBeforeLeeway":-1}`, `{"ClockSkewLeeway":30000000000,"NotBeforeLeeway":-1}`, ""},
		{`{"OIDCClientID":"","OIDCScopes":[],"VerboseOIDCLogging":false}`, `{}`, ""},
		{`{"JWTSupportedAlgs":["EdDSA","ES256"]}`, `{"JWTSupportedAlgs":["ES256"]}`, ""},
		{`{"JWTSupportedAlgs":["EdDSA"]}`, `{}`, ""},
		{`{"JWTSupportedAlgs":["EdDSA"],"OIDCDiscoveryURL":"https://a"}`, `{"JWTSupportedAlgs":["EdDSA"],"OIDCDiscoveryURL":"https://a"}`, "EdDSA"},
		{`{"Host":"a","ServiceAccountJWT":"a.b.c"}`, `{"Host":"a","ServiceAccountJWT":"a.b.c"}`, "CACert"},
		{`{"CACert":"c","Host":"a","ServiceAccountJWT":"a"}`, `{"CACert":"c","Host":"a","ServiceAccountJWT":"a"}`, "a JWT"},
	} {
		m := jwtMethod(tc.config)
		if strings.Contains(tc.config, "Host") {
			m.Type = api.AuthMethodKubernetes
		}
		got, refusal := methodForConsul(m), refusedByConsul(m)
		if string(got.Config) != tc.want || !strings.Contains(refusal, tc.refusal) || (refusal == "") != (tc.refusal == "") {
			t.Errorf("%s: got %s, %q", tc.config, got.Config, refusal)
		}
	}
}

// A method that goes to Holdfast and back must compare equal, or the migration would never complete.
func FuzzMethodConfig(f *testing.F) {
	f.Add(`{"jwksurl":"http://a","BoundAudiences":"a","ClaimMappings":[{"a":1}],"ClockSkewLeeway":"1s"}`)
	f.Add(`{"JWTSupportedAlgs":["EdDSA",{}],"AllowPlaintext":true}`)
	f.Fuzz(func(t *testing.T, config string) {
		if !json.Valid([]byte(config)) {
			return
		}
		original := jwtMethod(config)
		copied, _ := methodForHoldfast(original)
		_ = refusedByConsul(copied)
		if !sameInConsul(original, copied) || !sameInConsul(methodForConsul(copied), copied) {
			t.Errorf("it became %s, and then %s", copied.Config, methodForConsul(copied).Config)
		}
	})
}

func TestTranslate(t *testing.T) {
	now := time.Now()
	method := func(config string) migrateproto.Object { return migrateproto.OfMethod(*jwtMethod(config)) }
	login := func(method, secret string) migrateproto.Object {
		return migrateproto.OfToken(api.ACLToken{AccessorID: "a", SecretID: secret, AuthMethod: method})
	}
	check := func(status string) objects {
		return objects{migrateproto.OfCheck(api.HealthCheck{Node: "n", CheckID: "c", Status: status})}
	}
	query := func(regexp string) objects {
		return objects{migrateproto.OfQuery(api.PreparedQuery{ID: "q", Template: api.QueryTemplate{Regexp: regexp}})}
	}
	expiring := objects{migrateproto.OfToken(api.ACLToken{AccessorID: "a", ExpirationTime: new(now.Add(minLifetime - 1))})}
	m := method(`{"OIDCDiscoveryURL":"https://a"}`)
	for name, tc := range map[string]struct {
		consul, holdfast objects
		differs          bool
		there, back      string // parts of the warnings
	}{
		"plaintext":           {consul: objects{method(`{"OIDCDiscoveryURL":"http://a"}`)}, holdfast: objects{method(`{"OIDCDiscoveryURL":"http://a","AllowPlaintext":true}`)}, there: "AllowPlaintext"},
		"Holdfast's spelling": {consul: objects{method(`{"ClockSkewLeeway":1e9}`)}, holdfast: objects{method(`{"ClockSkewLeeway":"1s","AllowPlaintext":true}`)}},
		"another URL":         {consul: objects{m}, holdfast: objects{method(`{"OIDCDiscoveryURL":"https://b"}`)}, differs: true},
		"a login":             {consul: objects{m, login("", "s")}, holdfast: objects{m, login("m", "s")}, back: "logins to Holdfast (1)"},
		"a login to Consul":   {consul: objects{m, login("m", "s")}, holdfast: objects{m, login("m", "s")}},
		"another secret":      {consul: objects{m, login("", "t")}, holdfast: objects{m, login("m", "s")}, differs: true, back: "logins"},
		"no such method":      {consul: objects{login("", "s")}, holdfast: objects{login("m", "s")}, differs: true, back: "logins"},
		"capital letters":     {consul: objects{token("A", "s")}, holdfast: objects{token("a", "s")}, there: "lower case"},
		"an unknown status":   {consul: check("unknown"), holdfast: check(api.HealthWarning), there: `"unknown"`},
		"an unused regexp":    {consul: query("a"), holdfast: query(""), there: "Template.Regexp"},
		"expires in both":     {consul: expiring, holdfast: expiring},
	} {
		for to, warning := range map[Product]string{Holdfast: tc.there, Consul: tc.back} {
			from, source, target := Consul, portable(tc.consul, true, now), portable(tc.holdfast, true, now)
			if to == Consul {
				from, source, target = Holdfast, target, source
			}
			source, warnings := translate(source, target, from, to, now)
			same := len(source) == len(target) && equal(&source[len(source)-1], &target[len(target)-1])
			if same == tc.differs || !strings.Contains(strings.Join(warnings, ""), warning) || (len(warnings) == 0) != (warning == "") {
				t.Errorf("%s, to %s: equal is %t, with the warnings %q", name, to, same, warnings)
			}
		}
	}
	if source, warnings := translate(portable(expiring, true, now), nil, Holdfast, Consul, now); len(source) != 0 || len(warnings) != 1 {
		t.Errorf("a token that Consul would refuse: %v, %q", source, warnings)
	}
}
