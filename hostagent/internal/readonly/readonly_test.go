// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readonly

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
)

const (
	secret   = "hunter2hunter2!" // its length is a multiple of three, so its base64 has no padding
	accessor = "0e1b7c1e-0000-4000-8000-000000000001"
)

// node has the secret in every place where a real node can have one.
type node struct {
	engine   *httptest.Server
	requests atomic.Int32 // that reached the engine
	down     atomic.Bool
}

func (*node) Status(context.Context) agentapi.Status {
	return agentapi.Status{
		Node:      "visible",
		Spec:      &agentapi.Spec{Provision: []agentapi.Step{{Name: "s", Shell: &agentapi.ShellStep{Script: secret}}}},
		Provision: []agentapi.StepStatus{{Name: "s", Hash: secret}},
		Problems:  []agentapi.Problem{{What: "step s failed", Why: secret, Sensitive: true}},
	}
}

func (*node) Pending(context.Context) (agentapi.Pending, error) {
	return agentapi.Pending{Problems: []agentapi.Problem{{What: "visible", Why: secret, Sensitive: true}}}, nil
}

func (*node) CAs(context.Context) (agentapi.PKIBundle, error) {
	return agentapi.PKIBundle{Rotation: "visible", Sealed: map[string][]byte{agentapi.SealedCAKey: []byte(secret)}}, nil
}

func (*node) Claim() (observer.Claim, error) { return observer.Claim{Node: "visible"}, nil }

func (n *node) Engine(context.Context) (address, token string, err error) {
	return n.engine.Listener.Addr().String(), secret, nil
}

func (n *node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.requests.Add(1)
	if n.down.Load() {
		panic(http.ErrAbortHandler)
	}
	settings := api.Settings{Set: []string{"visible"}}
	if r.Header.Get(api.HideSecretsHeader) == "" {
		settings.Set = append(settings.Set, "rate.token."+secret)
	}
	response, ok := map[string]any{
		"/v1/operator/settings":     settings,
		"/v1/kv/app/key":            []api.KVPair{{Key: "visible", Value: []byte(secret), Session: secret}},
		"/v1/acl/token/" + accessor: api.ACLToken{Description: "visible", SecretID: secret, Hash: secret},
		"/v1/acl/auth-method/k8s":   api.ACLAuthMethod{Name: "visible", Type: api.AuthMethodKubernetes, Config: json.RawMessage(`{"ServiceAccountJWT": "` + secret + `"}`)},
		"/v1/acl/auth-method/jwt":   api.ACLAuthMethod{Type: api.AuthMethodJWT, Config: json.RawMessage(`{"JWKSURL": "visible"}`)},
		"/v1/acl/policy/name/app":   map[string]string{"Rules": "visible", "FieldOfALaterVersion": secret},
		"/v1/acl/policy/name/a/b":   api.ACLPolicy{Rules: "visible"},
	}[r.URL.Path]
	switch {
	case r.Header.Get("X-Consul-Token") != secret:
		w.WriteHeader(http.StatusForbidden)
	case !ok:
		w.WriteHeader(http.StatusNotFound)
	default:
		_ = json.NewEncoder(w).Encode(response) // the test fails if the response is missing
	}
}

func start(t *testing.T) (*node, *httptest.Server) {
	t.Helper()
	n := &node{}
	n.engine = httptest.NewServer(n)
	t.Cleanup(n.engine.Close)
	s := httptest.NewServer(Handler(n))
	t.Cleanup(s.Close)
	return n, s
}

func request(t *testing.T, s *httptest.Server, line string) (status int, body string) {
	t.Helper()
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequestWithContext(t.Context(), method, s.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := s.Client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(b)
}

// The test fails without any one of the redactions.
func TestReadsHaveNoSecrets(t *testing.T) {
	_, s := start(t)
	for _, path := range []string{
		"/v1/status", "/v1/pending", "/v1/pki/cas", observer.ClaimPath, "/v1/kv/app/key?consistent=&partition=p2", "/v1/operator/settings",
		"/v1/acl/token/" + accessor, "/v1/acl/auth-method/k8s", "/v1/acl/auth-method/jwt", "/v1/acl/policy/name/app", "/v1/acl/policy/name/a/b",
	} {
		status, body := request(t, s, "GET "+path)
		leaks := strings.Contains(body, secret) || strings.Contains(body, base64.StdEncoding.EncodeToString([]byte(secret)))
		if status != http.StatusOK || !strings.Contains(body, "visible") || leaks {
			t.Errorf("%s: %d %s", path, status, body)
		}
	}
}

func TestEverythingElseIsRefused(t *testing.T) {
	n, s := start(t)
	for _, line := range []string{
		"PUT /v1/spec", "PUT /v1/spec?dry_run=1", "POST /v1/engine/stop", "POST /v1/apply", "PUT /v1/soak", "POST /v1/pki/export", "POST /v1/pki/client", "GET /v1/engine/token",
		"PUT /v1/kv/app/key", "DELETE /v1/kv/app/key", "PUT /v1/operator/settings", "PUT /v1/txn",
		"GET /v1/kv/app/key?raw", "GET /v1/kv/app?recurse", "GET /v1/kv/app?keys", "GET /v1/kv/app/key?index=1", "GET /v1/kv/app/key?dc=other",
		"GET /v1/snapshot", "GET /v1/acl/tokens", "GET /v1/acl/token/self", "GET /v1/operator/keyring", "GET /v1/acl/policy/../../snapshot",
		"GET /v1/acl/policy/name/a/..",
	} {
		if status, body := request(t, s, line); status != http.StatusForbidden {
			t.Errorf("%s: %d %s", line, status, body)
		}
	}
	if got := n.requests.Load(); got != 0 {
		t.Errorf("%d requests reached the engine", got)
	}
}

// The client requests such keys with an additional parameter.
func TestKeysThatAreNotCleanPaths(t *testing.T) {
	_, s := start(t)
	c, err := api.New(api.Config{Addresses: []string{s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, key := range []string{"app//key", "app/./key"} {
		if _, _, err := c.Get(t.Context(), key, api.Read{Consistency: api.Consistent}); !errors.Is(err, api.ErrNotFound) {
			t.Errorf("%s: %v", key, err)
		}
	}
}

// A refresh removes a missing object from the state, so a stopped engine must not look like one.
func TestMissingIsNotUnavailable(t *testing.T) {
	n, s := start(t)
	c, err := api.New(api.Config{Addresses: []string{s.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for _, missing := range []bool{true, false} {
		_, _, keyErr := c.Get(t.Context(), "absent", api.Read{})
		_, roleErr := c.ACLRoleByName(t.Context(), "absent")
		if keyErr == nil || roleErr == nil || errors.Is(keyErr, api.ErrNotFound) != missing || errors.Is(roleErr, api.ErrNoACL) != missing {
			t.Errorf("the engine runs: %t: %v, %v", missing, keyErr, roleErr)
		}
		n.down.Store(true)
	}
}
