// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/googleauth"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// fakeGoogle is the metadata server, the token endpoint and the API. The label's value selects the response.
type fakeGoogle struct {
	url      string
	metadata atomic.Int32 // requests for a token
}

func newFakeGoogle(t *testing.T) *fakeGoogle {
	g := &fakeGoogle{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if r.Header.Get("Metadata-Flavor") == "Google" && strings.HasSuffix(r.URL.Path, "/token") {
			g.metadata.Add(1)
		}
		switch {
		case r.URL.Path == "/computeMetadata/v1/project/project-id":
			fmt.Fprint(w, "shop")
		case strings.HasSuffix(r.URL.Path, "/token"):
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"access_token": "t", "expires_in": 3599}`)
		case r.URL.Path != "/compute/v1/projects/shop/aggregated/instances" || r.Header.Get("Authorization") != "Bearer t":
			http.NotFound(w, r)
		case strings.Contains(q.Get("filter"), `(labels.role = "forbidden")`):
			http.Error(w, `{"error": {"message": "Required 'compute.instances.list' permission for 'projects/shop'", "errors": [{"reason": "forbidden"}]}}`, http.StatusForbidden)
		case strings.Contains(q.Get("filter"), `(labels.role = "outage")`) && q.Get("returnPartialSuccess") != "true":
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.Contains(q.Get("filter"), `(labels.role = "outage")`):
			fmt.Fprint(w, `{"items": {"zones/us-east4-a": {"instances": [{"status": "RUNNING", "networkInterfaces": [{"networkIP": "10.0.0.1"}]}]},
				"zones/us-east4-b": {"warning": {"code": "UNREACHABLE"}}}}`)
		case q.Get("pageToken") == "":
			fmt.Fprint(w, `{"nextPageToken": "2", "items": {"zones/us-east4-a": {"instances": [{"status": "RUNNING", "networkInterfaces": [{"networkIP": "10.0.0.1"}]},
				{"status": "TERMINATED", "networkInterfaces": [{"networkIP": "10.0.0.9"}]}]}, "zones/eu-west1-b": {"warning": {"code": "NO_RESULTS_ON_PAGE"}}}}`)
		default:
			fmt.Fprint(w, `{"items": {"zones/us-east4-b": {"instances": [{"status": "RUNNING", "networkInterfaces": [{"networkIP": "10.0.0.2"}]}]},
				"zones/eu-west1-b": {"instances": [{"status": "RUNNING", "networkInterfaces": [{"networkIP": "10.0.0.3"}]}]}}}`)
		}
	}))
	t.Cleanup(server.Close)
	g.url = server.URL
	t.Setenv("GCE_METADATA_HOST", strings.TrimPrefix(server.URL, "http://"))
	unsetVariables(t, "GOOGLE_")
	for _, name := range []string{"HOME", "APPDATA"} { // for gcloud's file
		t.Setenv(name, t.TempDir())
	}
	return g
}

func (g *fakeGoogle) finder(words string) *Finder {
	return NewFinder([]string{"provider=gce zone_pattern=us-.* endpoint=" + g.url + "/compute/v1 " + words}, 8300)
}

func TestComputeEngine(t *testing.T) {
	g := newFakeGoogle(t)
	for _, tc := range []struct{ words, want, err string }{
		{"label=role:holdfast", "10.0.0.1:8300 10.0.0.2:8300", ""},
		{"label_key=role label_value=holdfast", "10.0.0.1:8300 10.0.0.2:8300", ""},
		{"label_key=role label_value=outage label=team:a", "10.0.0.1:8300", "lacks the machines"},
		{"label_key=team label_value=a label=role:outage", "10.0.0.1:8300", "lacks the machines"},
		{"label=role:outage", "10.0.0.1:8300", "lacks the machines in us-east4-b"},
		{"label=role:forbidden", "", "403 Forbidden (forbidden): Required 'compute.instances.list' permission for 'projects/shop'. The service account needs"},
		{"label=role:holdfast project_name=other", "", "404 Not Found"},
		{"label=role:holdfast credentials_file=" + filepath.Join(t.TempDir(), "missing"), "", "credentials_file: "},
	} {
		got, err := g.finder(tc.words).Addresses(t.Context())
		if strings.Join(got, " ") != tc.want || (err == nil) != (tc.err == "") || err != nil && !strings.Contains(err.Error(), tc.err) {
			t.Errorf("%s: %v, %v", tc.words, got, err)
		}
	}
}

func TestTokenIsReused(t *testing.T) {
	g := newFakeGoogle(t)
	q := gceQuery{GCE: joinentry.GCE{Labels: []joinentry.Tag{{Key: "role", Value: "holdfast"}}, Endpoint: g.url + "/compute/v1"}}
	for range 3 {
		if _, err := q.hosts(t.Context(), http.DefaultClient); err != nil {
			t.Fatal(err)
		}
	}
	if n := g.metadata.Load(); n != 1 {
		t.Errorf("%d requests for a token, want one", n)
	}
}

// keyFile writes the key of a service account, and returns the file's name.
func (g *fakeGoogle) keyFile(t *testing.T, project string) string {
	key, err := rsa.GenerateKey(rand.Reader, 1024)
	if err != nil {
		t.Fatal(err)
	}
	text, _ := json.Marshal(map[string]string{
		"type": "service_account", "project_id": project, "client_email": "node@shop.example", "token_uri": g.url + "/token",
		"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})),
	})
	file := filepath.Join(t.TempDir(), "key.json")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestCredentialsFile(t *testing.T) {
	g := newFakeGoogle(t)
	got, err := g.finder("label=role:holdfast credentials_file=" + g.keyFile(t, "shop")).Addresses(t.Context())
	if len(got) != 2 || err != nil || g.metadata.Load() != 0 {
		t.Errorf("%v, %v, with %d requests to the metadata server", got, err, g.metadata.Load())
	}
}

// The variable selects the account, but not the project.
func TestDefaultCredentials(t *testing.T) {
	g := newFakeGoogle(t)
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", g.keyFile(t, "accounts"))
	for _, tc := range []lookupCase{
		{"label=role:holdfast", "10.0.0.1:8300 10.0.0.2:8300", ""},
		{"label=role:forbidden", "", "The account in GOOGLE_APPLICATION_CREDENTIALS needs compute.instances.list in project shop"},
	} {
		tc.check(t, g.finder(tc.options))
	}
	if n := g.metadata.Load(); n != 0 {
		t.Errorf("%d requests for the machine's token", n)
	}
}

// Outside Compute Engine, the metadata address may drop packets. A client node allows a lookup no more than requestTimeout.
func TestSilentMetadataServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), requestTimeout/2)
		defer cancel()
		silent := func(ctx context.Context) (string, error) {
			<-ctx.Done()
			return "", ctx.Err()
		}
		project, err := new(gceQuery).findProject(ctx, googleauth.Credentials{Project: "of-the-key"}, silent)
		if project != "of-the-key" || err != nil || ctx.Err() != nil {
			t.Errorf("got %q, %v, and the lookup's context has the error %v", project, err, ctx.Err())
		}
	})
}

func TestUniverseDomain(t *testing.T) {
	newFakeGoogle(t)
	for domain, want := range map[string]string{"": "https://compute.googleapis.com/compute/v1", "apis.example": "https://compute.apis.example/compute/v1"} {
		t.Setenv("GOOGLE_CLOUD_UNIVERSE_DOMAIN", domain)
		q := gceQuery{}
		if session, err := q.newSession(t.Context()); err != nil || session.endpoint != want {
			t.Errorf("got %s, %v; want %s", session.endpoint, err, want)
		}
	}
}

func TestBackOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hosts, failure, calls := []string{"10.0.0.1"}, error(nil), 0
		l := listing{fetch: func(context.Context) ([]string, error) { calls++; return hosts, failure }}
		poll := func(d time.Duration, want ...string) (failures int) {
			calls = 0
			var got []string
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(250 * time.Millisecond) {
				var err error
				if got, err = l.get(t.Context()); err != nil {
					failures++
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
			return failures
		}
		if poll(10*time.Minute, "10.0.0.1"); calls > 20 {
			t.Errorf("%d requests in 10 minutes", calls)
		}
		hosts, failure = nil, errors.New("unavailable")
		if failures := poll(10*time.Minute, "10.0.0.1"); calls > 14 || failures != calls {
			t.Errorf("%d requests and %d errors in 10 minutes of failures", calls, failures)
		}
		hosts, failure = []string{"10.0.0.2"}, nil
		poll(maxReuse+time.Second, "10.0.0.2")
		failure = errors.New("partial")
		for _, replaced := range []string{"10.0.0.3", "10.0.0.4"} {
			hosts = []string{replaced}
			poll(maxReuse+time.Second, "10.0.0.2", replaced)
		}
	})
}
