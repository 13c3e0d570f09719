// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// tokenServer stands in for all of Google's endpoints, and records their requests.
type tokenServer struct {
	*httptest.Server
	mu       sync.Mutex
	requests []string
	failures []int // statuses of the next responses of generateAccessToken
}

func newTokenServer(t *testing.T, failures ...int) *tokenServer {
	t.Helper()
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", t.TempDir()+"/none.json") // the default credentials fail without a request
	t.Setenv("GOOGLE_CLOUD_QUOTA_PROJECT", "")
	s := &tokenServer{failures: failures}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		var body struct {
			Delegates              []string
			Audience, SubjectToken string
		}
		data, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(data, &body) // not every request has JSON
		s.requests = append(s.requests, strings.Join(strings.Fields(fmt.Sprintln(r.URL.Path, r.Header.Get("Authorization"), strings.Join(body.Delegates, " "),
			body.Audience, body.SubjectToken, r.Header.Get("X-Goog-User-Project"), r.Header.Get("X-Goog-Request-Reason"))), " "))
		w.Header().Set("Content-Type", "application/json")
		switch impersonates := strings.HasSuffix(r.URL.Path, ":generateAccessToken"); {
		case impersonates && len(s.failures) > 0:
			w.WriteHeader(s.failures[0])
			fmt.Fprintf(w, `{"error": {"code": %d, "message": "failed"}}`, s.failures[0])
			s.failures = s.failures[1:]
		case impersonates:
			fmt.Fprintf(w, `{"accessToken": "impersonated", "expireTime": %q}`, time.Now().Add(time.Hour).Format(time.RFC3339))
		case strings.HasSuffix(r.URL.Path, "/token"):
			fmt.Fprint(w, `{"access_token": "exchanged", "token_type": "Bearer", "expires_in": 3600}`)
		default:
			fmt.Fprint(w, `{}`)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

// call makes two calls with the credentials, and returns the requests that the server received.
func (s *tokenServer) call(t *testing.T, api model.API) ([]string, error) {
	t.Helper()
	api.Endpoint, api.RetryFor = s.URL, time.Minute
	c := New(model.Config{Place: model.Place{Project: "p", API: api}})
	c.InitialBackoff = time.Millisecond
	defer c.Close()
	_, err := c.GetProject(t.Context())
	if err == nil {
		_, err = c.GetProject(t.Context())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.requests, err
}

// TestCredentials checks which token each kind of credentials presents to each API, and that tokens are reused.
func TestCredentials(t *testing.T) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	const get, generate = "/compute/v1/projects/p Bearer ", "/v1/projects/-/serviceAccounts/a@p.com:generateAccessToken Bearer "
	for name, tc := range map[string]struct {
		api     model.API
		key     bool   // add a service account key
		billing string // in that key
		want    []string
	}{
		"none":                {want: []string{"/compute/v1/projects/p"}},
		"access token":        {api: model.API{AccessToken: "own"}, want: []string{get + "own"}},
		"key":                 {key: true, want: []string{"/token", get + "exchanged"}},
		"the file's billing":  {key: true, billing: "of-the-file", want: []string{"/token", get + "exchanged of-the-file"}},
		"impersonation":       {api: model.API{AccessToken: "own", Impersonate: "a@p.com"}, want: []string{generate + "own", get + "impersonated"}},
		"key, impersonation":  {key: true, api: model.API{Impersonate: "a@p.com"}, want: []string{"/token", generate + "exchanged", get + "impersonated"}},
		"billing is optional": {api: model.API{AccessToken: "own", BillingProject: "bills"}, want: []string{get + "own"}},
		"billing and reason":  {api: model.API{AccessToken: "own", BillingProject: "bills", UserProjectOverride: true, RequestReason: "audit"}, want: []string{get + "own bills audit"}},
		"own billing":         {api: model.API{AccessToken: "own", UserProjectOverride: true}, want: []string{get + "own p"}},
		"delegates": {api: model.API{AccessToken: "own", Impersonate: "a@p.com", Delegates: []string{"c@p.com", "b@p.com"}},
			want: []string{generate + "own projects/-/serviceAccounts/c@p.com projects/-/serviceAccounts/b@p.com", get + "impersonated"}},
		"external": {api: model.API{External: &model.ExternalCredentials{Audience: "pool", ServiceAccount: "a@p.com", IdentityToken: "jwt"}, Impersonate: "ignored@p.com"},
			want: []string{"/v1/token pool jwt", generate + "exchanged", get + "impersonated"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTokenServer(t)
			if tc.key {
				text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(private)})
				tc.api.Credentials = fmt.Appendf(nil, `{"type": "service_account", "client_email": "k@p.com", "private_key": %q, "token_uri": %q, "quota_project_id": %q}`,
					text, s.URL+"/token", tc.billing)
			}
			got, err := s.call(t, tc.api)
			if diff := cmp.Diff(append(tc.want, tc.want[len(tc.want)-1]), got); diff != "" || err != nil {
				t.Errorf("%v\n%s", err, diff)
			}
		})
	}
}

// A refused impersonation fails immediately and never falls back to the caller's own token. An outage is retried.
func TestImpersonationFails(t *testing.T) {
	api := model.API{AccessToken: "own", Impersonate: "a@p.com"}
	if got, err := newTokenServer(t, http.StatusForbidden).call(t, api); !errors.Is(err, model.ErrCredentials) || len(got) != 1 {
		t.Errorf("after a refusal: %v, %q", err, got)
	}
	if _, err := newTokenServer(t, http.StatusServiceUnavailable, http.StatusTooManyRequests).call(t, api); err != nil {
		t.Errorf("after an outage: %v", err)
	}
}

// Expired credentials are not an outage, which a plan would wait for and then only warn of.
func TestExpiredCredentials(t *testing.T) {
	subject := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(subject, []byte("jwt"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{
		`{"type": "authorized_user", "client_id": "i", "client_secret": "s", "refresh_token": "r", "token_uri": %q}`,
		`{"type": "external_account", "audience": "pool", "subject_token_type": "jwt", "credential_source": {"file": ` + strconv.Quote(subject) + `}, "token_url": %q}`,
	} {
		for status, want := range map[int]error{http.StatusBadRequest: model.ErrCredentials, http.StatusServiceUnavailable: model.ErrTemporary} {
			s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, `{"error": "invalid_grant"}`, status) }))
			c := New(model.Config{Place: model.Place{Project: "p", API: model.API{Endpoint: s.URL, Credentials: fmt.Appendf(nil, file, s.URL)}}})
			if _, err := c.GetProject(t.Context()); !errors.Is(err, want) {
				t.Errorf("%s with status %d: %v", file, status, err)
			}
			c.Close()
			s.Close()
		}
	}
}
