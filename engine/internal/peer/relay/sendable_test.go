// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
)

// relayTo returns a relay whose only server is "a".
func relayTo(t *testing.T, server func(*http.Request) (*http.Response, error)) *Relay {
	return &Relay{
		Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: servers{"a": server},
		Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
	}
}

func TestUnsendableRequestReachesNoServer(t *testing.T) {
	for _, tc := range []struct {
		name, target, header string
		status               int
		want                 error
	}{
		{"a line break in a header", "/v1/kv/k", "a\n", http.StatusBadRequest, errMalformed},
		{"an opaque target", "a:b", "", http.StatusBadRequest, errMalformed},
		{"a long header", "/v1/kv/k", strings.Repeat("x", maxHeaderBytes), http.StatusRequestHeaderFieldsTooLarge, errLargeHeaders},
		{"a long path", "/" + strings.Repeat("x", maxHeaderBytes), "", http.StatusRequestHeaderFieldsTooLarge, errLargeHeaders},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := relayTo(t, func(req *http.Request) (*http.Response, error) {
				t.Errorf("%s: the request was sent", tc.name)
				return responds(http.StatusOK, "")(req)
			})
			in, w := httptest.NewRequest(http.MethodGet, tc.target, http.NoBody), httptest.NewRecorder()
			in.Header.Set("A", tc.header)
			r.ServeHTTP(w, in)
			if _, err := r.RoundTrip(in); !errors.Is(err, tc.want) || w.Code != tc.status {
				t.Errorf("%s: the node gets the error %v, and an application the status %d", tc.name, err, w.Code)
			}
		})
	}
}

// The server must take it neither for the anonymous token nor for the one that remains when it is trimmed.
func TestMalformedTokenIsRelayedAsUnknown(t *testing.T) {
	for _, secret := range []string{"secret\n", "secret\x7f", "secret ", "\tsecret", " ", strings.Repeat("secret", maxHeaderBytes)} {
		synctest.Test(t, func(t *testing.T) {
			r := relayTo(t, func(req *http.Request) (*http.Response, error) {
				got := strings.TrimSpace(req.Header.Get("X-Consul-Token"))
				if got == "" || got == "secret" || !multiplex.ValidHeader(req.Header) {
					t.Errorf("%.20q is sent as %.20q", secret, got)
				}
				return responds(http.StatusForbidden, "")(req)
			})
			in, w := httptest.NewRequest(http.MethodGet, "/v1/kv/k", http.NoBody), httptest.NewRecorder()
			in.Header.Set("X-Consul-Token", secret)
			if r.ServeHTTP(w, in); w.Code != http.StatusForbidden {
				t.Errorf("%.20q: status %d: %s", secret, w.Code, w.Body)
			}
		})
	}
}

func TestBrokenUploadIsNotHeldAgainstServer(t *testing.T) {
	for end, distrusted := range map[io.Reader]bool{broken{}: false, http.NoBody: true} {
		synctest.Test(t, func(t *testing.T) {
			r := relayTo(t, func(req *http.Request) (*http.Response, error) {
				_, _ = io.Copy(io.Discard, req.Body) // the attempt fails in either case
				return breaks(req)
			})
			r.Ready(t.Context())
			synctest.Wait() // the next probe, which would end the distrust, is not due yet
			body := io.MultiReader(strings.NewReader(strings.Repeat("x", 2*maxKept)), end)
			r.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPut, "/v1/kv/k", body))
			r.mu.Lock()
			defer r.mu.Unlock()
			if got := r.mu.links["a"].suspect; got != distrusted {
				t.Errorf("the body ends with %T: the server is distrusted: %t", end, got)
			}
		})
	}
}
