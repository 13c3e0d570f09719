// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package login

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

type fields = map[string]any

func compile(tb testing.TB, kind string, config json.RawMessage) *Method {
	tb.Helper()
	m, err := Compile(&api.ACLAuthMethod{Type: kind, Config: config})
	if err != nil {
		tb.Fatal(err)
	}
	return m
}

// expect checks that an error contains a text, or is nil if that is empty.
func expect(t *testing.T, name string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v, want %q", name, err, want)
	}
}

func TestCompile(t *testing.T) {
	issuer := testca.NewIssuer(t)
	for _, tc := range []struct {
		config fields
		want   string
	}{
		{fields{"OIDCClientID": "", "OIDCScopes": nil, "ClockSkewLeeway": "5s", "NotBeforeLeeway": 0}, ""},
		{fields{"BoundAudience": []string{"a"}}, `unknown field "BoundAudience"`},
		{fields{"JWTSupportedAlgs": []string{"HS256"}}, "is not one of"},
		{fields{"JWTSupportedAlgs": []string{"none"}}, "is not one of"},
		{fields{"JWTValidationPubKeys": []string{"text"}}, "JWTValidationPubKeys[0]"},
		{fields{"JWTValidationPubKeys": nil}, "exactly one of"},
		{fields{"JWKSURL": "https://issuer.invalid"}, "exactly one of"},
		{fields{"JWKSCACert": "text"}, "requires JWKSURL"},
		{fields{"JWTValidationPubKeys": nil, "JWKSURL": "http://issuer.invalid"}, "AllowPlaintext"},
		{fields{"JWTValidationPubKeys": nil, "JWKSURL": "http://issuer.invalid", "AllowPlaintext": true}, ""},
		{fields{"JWTValidationPubKeys": nil, "JWKSURL": "file:///keys"}, "https://"},
		{fields{"ClaimMappings": fields{"a": "x", "b": "x"}}, "repeated"},
		{fields{"ClockSkewLeeway": "soon"}, "invalid duration"},
	} {
		_, err := Compile(&api.ACLAuthMethod{Type: api.AuthMethodJWT, Config: issuer.Config(tc.config)})
		expect(t, fmt.Sprint(tc.config), err, tc.want)
	}
	for want, m := range map[string]api.ACLAuthMethod{"MaxTokenTTL": {MaxTokenTTL: "1s"}, "TokenLocality": {TokenLocality: "x"}, "not supported": {Type: "oidc"}} {
		_, err := Compile(&m)
		expect(t, want, err, want)
	}
}

func TestVerify(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		issuer := testca.NewIssuer(t)
		in := func(d time.Duration) int64 { return time.Now().Add(d).Unix() }
		for _, tc := range []struct {
			config, claims fields
			want           string
		}{
			{nil, nil, ""},
			{nil, fields{"exp": in(-59 * time.Second)}, ""},
			{nil, fields{"exp": in(-61 * time.Second)}, "expired"},
			{fields{"ClockSkewLeeway": -1}, fields{"exp": in(-time.Second)}, "expired"},
			{nil, fields{"nbf": in(2 * time.Minute)}, "not valid yet"},
			{nil, fields{"exp": nil}, ""},
			{nil, fields{"exp": nil, "iat": in(-4 * time.Minute)}, "expired"},
			{nil, fields{"exp": nil, "iat": nil}, "none of the claims"},
			{nil, fields{"aud": "a"}, "no BoundAudiences"},
			{fields{"BoundAudiences": []string{"a", "b"}}, fields{"aud": []string{"b", "c"}}, ""},
			{fields{"BoundAudiences": []string{"a"}}, fields{"aud": "c", "AUD": "a"}, "audience"},
			{fields{"BoundAudiences": []string{"a"}}, nil, "audience"},
			{fields{"BoundIssuer": "i"}, fields{"iss": "i"}, ""},
			{fields{"BoundIssuer": "i"}, fields{"iss": "j"}, "issuer"},
			{fields{"JWTSupportedAlgs": nil}, nil, "algorithm"},
			{fields{"JWTValidationPubKeys": []string{testca.NewIssuer(t).PublicKey()}}, nil, "signature"},
			{fields{"ClaimMappings": fields{"a": "a"}}, fields{"a": []int{1}}, `"a" is not a string`},
		} {
			_, err := compile(t, api.AuthMethodJWT, issuer.Config(tc.config)).Verify(t.Context(), issuer.Sign(tc.claims))
			if expect(t, fmt.Sprint(tc.config, tc.claims), err, tc.want); err != nil && !errors.Is(err, ErrRejected) {
				t.Errorf("%v is not ErrRejected", err)
			}
		}
		unsigned := base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`)) + "." + strings.Split(issuer.Sign(nil), ".")[1] + "."
		_, err := compile(t, api.AuthMethodJWT, issuer.Config(nil)).Verify(t.Context(), unsigned)
		expect(t, "unsigned", err, "algorithm")
	})
}

var mappings = fields{"ClaimMappings": fields{"app": "app", "/org/id": "org", "task": "task"}, "ListClaimMappings": fields{"groups": "groups"}}

func TestBind(t *testing.T) {
	issuer := testca.NewIssuer(t)
	m := compile(t, api.AuthMethodJWT, issuer.Config(mappings))
	id, err := m.Verify(t.Context(), issuer.Sign(fields{"app": "Web", "org": fields{"id": 12345678901}, "groups": []string{"ops", "dev"}}))
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct{ selector, name, want string }{
		{"", "${value.app}-${ value.org }", "web-12345678901"},
		{`"app" in value and "task" not in value`, "x", "x"},
		{`"task" in value`, "x", ""},
		{`ops in list.groups and value.app == "Web"`, "x", "x"},
		{`admin in list.groups`, "x", ""},
		{"", "admin${value.task}", ""},
	} {
		rule := api.ACLBindingRule{Selector: tc.selector, BindType: api.BindService, BindName: tc.name}
		expect(t, tc.selector, m.CheckRule(t.Context(), &rule), "")
		var want []Binding
		if tc.want != "" {
			want = []Binding{{Type: api.BindService, Name: tc.want}}
		}
		got, err := id.Bind(t.Context(), []api.ACLBindingRule{rule, rule})
		if d := cmp.Diff(want, got); d != "" || err != nil {
			t.Errorf("%+v: %v %s", tc, err, d)
		}
	}
	id.Values["app"] = "builtin/x"
	_, err = id.Bind(t.Context(), []api.ACLBindingRule{{BindType: api.BindService, BindName: "${value.app}"}})
	expect(t, "a claim that is not a name", err, "not a valid service name")
	for want, rule := range map[string]api.ACLBindingRule{
		"unknown BindType":   {BindType: "template", BindName: "x"},
		"no BindName":        {BindType: api.BindRole},
		"${value.other}":     {BindType: api.BindRole, BindName: "${value.other}"},
		"valid role name":    {BindType: api.BindRole, BindName: "${value.app"},
		"invalid Selector: ": {BindType: api.BindRole, BindName: "x", Selector: "values.app == x"},
	} {
		expect(t, want, m.CheckRule(t.Context(), &rule), want)
	}
}

// FuzzBind: whatever a claim contains, a rule grants only valid names.
func FuzzBind(f *testing.F) {
	f.Add("${value.app}-x", `value.app != ""`, "web")
	f.Add("${${value.app}}", "", "value.app")
	f.Fuzz(func(t *testing.T, name, selector, value string) {
		id := Identity{Values: map[string]string{"app": value}}
		got, _ := id.Bind(t.Context(), []api.ACLBindingRule{{BindType: api.BindService, BindName: name, Selector: selector}})
		for _, b := range got {
			if b.Name == "" || strings.Trim(b.Name, "abcdefghijklmnopqrstuvwxyz0123456789_-") != "" {
				t.Errorf("granted %q", b.Name)
			}
		}
	})
}

func serve(t *testing.T, routes *http.ServeMux) (url, ca string) {
	s := httptest.NewTLSServer(routes)
	t.Cleanup(s.Close)
	return s.URL, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
}

func respond(v any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _ = json.NewEncoder(w).Encode(v) }
}

func TestRemoteKeys(t *testing.T) {
	issuer, routes := testca.NewIssuer(t), http.NewServeMux()
	url, ca := serve(t, routes)
	routes.Handle("/keys", respond(fields{"keys": []any{fields{"kty": "later"}, issuer.JWK()}}))
	routes.Handle("/moved", http.RedirectHandler("/keys", http.StatusFound))
	routes.Handle("/loop", http.RedirectHandler("/loop", http.StatusFound))
	routes.Handle("/plain", http.RedirectHandler(strings.Replace(url, "https", "http", 1)+"/keys", http.StatusFound))
	for _, path := range []string{"", "/other"} {
		routes.Handle(path+"/.well-known/openid-configuration", respond(fields{"issuer": url, "jwks_uri": url + "/keys"}))
	}
	for _, tc := range []struct {
		config    fields
		iss, want string
	}{
		{fields{"JWKSURL": url + "/keys", "JWKSCACert": ca}, "", ""},
		{fields{"JWKSURL": url + "/keys"}, "", "certificate"},
		{fields{"JWKSURL": url + "/moved", "JWKSCACert": ca}, "", ""},
		{fields{"JWKSURL": url + "/loop", "JWKSCACert": ca}, "", "redirects more than"},
		{fields{"JWKSURL": url + "/plain", "JWKSCACert": ca, "AllowPlaintext": true}, "", "without TLS"},
		{fields{"OIDCDiscoveryURL": url, "OIDCDiscoveryCACert": ca}, url, ""},
		{fields{"OIDCDiscoveryURL": url, "OIDCDiscoveryCACert": ca}, "another", "issuer"},
		{fields{"OIDCDiscoveryURL": url + "/other", "OIDCDiscoveryCACert": ca}, url, "differs"},
	} {
		tc.config["JWTValidationPubKeys"] = nil
		_, err := compile(t, api.AuthMethodJWT, issuer.Config(tc.config)).Verify(t.Context(), issuer.Sign(fields{"iss": tc.iss}))
		expect(t, tc.want, err, tc.want)
	}
}

func TestKeyRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		first, second := testca.NewIssuer(t), testca.NewIssuer(t)
		published, fetches, failure := first, 0, error(nil)
		v := &jwtVerifier{jwtConfig{JWTSupportedAlgs: algorithms}, newCachedKeys(func(context.Context) ([]jose.JSONWebKey, error) {
			fetches++
			return []jose.JSONWebKey{published.JWK()}, failure
		})}
		check := func(after time.Duration, issuer *testca.Issuer, want string, wantFetches int) {
			t.Helper()
			time.Sleep(after)
			_, err := v.verify(t.Context(), issuer.Sign(nil))
			if expect(t, after.String(), err, want); fetches != wantFetches {
				t.Errorf("%d fetches, want %d", fetches, wantFetches)
			}
		}
		check(0, first, "", 1)
		check(0, second, "signature", 1) // unknown keys cause at most one fetch per interval
		published = second
		check(time.Minute, first, "", 1)
		check(0, second, "", 2)
		published = first
		check(keysFresh, second, "signature", 3) // a withdrawn key
		failure = errors.New("unreachable")
		check(keysFresh, first, "", 4)
		check(keysStale, first, "unreachable", 5)
	})
}

func TestKubernetes(t *testing.T) {
	routes := http.NewServeMux()
	url, ca := serve(t, routes)
	routes.HandleFunc("POST /apis/authentication.k8s.io/v1/tokenreviews", func(w http.ResponseWriter, r *http.Request) {
		var review struct{ Spec struct{ Token string } }
		if json.NewDecoder(r.Body).Decode(&review) != nil || r.Header.Get("Authorization") != "Bearer reviewer" {
			w.WriteHeader(http.StatusForbidden)
		}
		if review.Spec.Token == "moved" {
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
			return
		}
		respond(fields{"status": fields{"authenticated": review.Spec.Token == "good", "user": fields{"username": "system:serviceaccount:shop:web", "uid": "1"}}})(w, r)
	})
	routes.Handle("GET /api/v1/namespaces/shop/serviceaccounts/web", respond(fields{"metadata": fields{"annotations": fields{serviceNameAnnotation: "front"}}}))
	config, _ := json.Marshal(kubernetesConfig{Host: url, CACert: ca, ServiceAccountJWT: "reviewer"})
	m := compile(t, api.AuthMethodKubernetes, config)
	id, err := m.Verify(t.Context(), "good")
	want := serviceAccount("shop", "front", "1")
	want.Subject = "system:serviceaccount:shop:web"
	if d := cmp.Diff(want, id); d != "" || err != nil {
		t.Errorf("%v %s", err, d)
	}
	if _, err := m.Verify(t.Context(), "bad"); !errors.Is(err, ErrRejected) {
		t.Errorf("a token that is not valid: %v", err)
	}
	_, err = m.Verify(t.Context(), "moved")
	expect(t, "a redirect of a request with credentials", err, "status 307")
	shown := api.ACLAuthMethod{Type: api.AuthMethodKubernetes, Config: config}
	if Redact(&shown); strings.Contains(string(shown.Config), "reviewer") || !strings.Contains(string(shown.Config), url) {
		t.Errorf("redacted: %s", shown.Config)
	}
}

// A document without a list of keys is an outage, in which the cached keys stay in use. An empty list withdraws them.
func TestResponseWithoutKeys(t *testing.T) {
	issuer, routes := testca.NewIssuer(t), http.NewServeMux()
	url, ca := serve(t, routes)
	var document atomic.Pointer[fields]
	routes.HandleFunc("/keys", func(w http.ResponseWriter, r *http.Request) { respond(document.Load())(w, r) })
	m := compile(t, api.AuthMethodJWT, issuer.Config(fields{"JWTValidationPubKeys": nil, "JWKSURL": url + "/keys", "JWKSCACert": ca}))
	cache := m.verifier.(*jwtVerifier).keys.(*cachedKeys)
	for _, tc := range []struct {
		document fields
		want     error
	}{
		{fields{"keys": []any{issuer.JWK()}}, nil}, {fields{"error": "try later"}, nil}, {fields{"keys": nil}, nil}, {nil, nil},
		{fields{"keys": []any{}}, ErrRejected},
	} {
		document.Store(&tc.document)
		cache.last.Store(&fetched{keys: cache.last.Load().keys, at: time.Now().Add(-2 * keysFresh)})
		if _, err := m.Verify(t.Context(), issuer.Sign(nil)); !errors.Is(err, tc.want) {
			t.Errorf("after the response %v: got %v, want %v", tc.document, err, tc.want)
		}
	}
}

// Logins occupy few connections to a provider that never completes a handshake, and none remains open.
func TestUnresponsiveProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, err := newRemote("https://provider.invalid", "", false)
		if err != nil {
			t.Fatal(err)
		}
		var open atomic.Int64
		r.transport.Proxy = nil
		r.transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			open.Add(1)
			go func() { _, _ = io.Copy(io.Discard, server); open.Add(-1) }()
			return client, nil
		}
		m := &Method{verifier: &kubernetesVerifier{"https://provider.invalid", r}}
		var logins sync.WaitGroup
		login := func(client string) {
			logins.Go(func() {
				if _, err := m.VerifyFor(t.Context(), budget.Node(client), "token"); err == nil || errors.Is(err, ErrRejected) {
					t.Errorf("got %v, want an outage", err)
				}
			})
		}
		for range 2 * maxConnections {
			login("one")
		}
		if synctest.Wait(); open.Load() != maxPerClient {
			t.Errorf("one client occupies %d connections, want %d", open.Load(), maxPerClient)
		}
		for i := range 2 * maxConnections {
			login(fmt.Sprint(i))
		}
		if synctest.Wait(); open.Load() != maxConnections {
			t.Errorf("%d connections are open, want %d", open.Load(), maxConnections)
		}
		logins.Wait()
		if time.Sleep(time.Minute); open.Load() != 0 {
			t.Errorf("%d connections remain open", open.Load())
		}
	})
}
