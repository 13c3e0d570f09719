// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// TestRefusedCertificate checks that a write that a node rejects for a missing client certificate is reported as not
// applied, however much of it was sent.
func TestRefusedCertificate(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("it was served") }))
	s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS13}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	for _, size := range []int{5, 5000, 60_000} {
		unknown := 0
		for range 20 {
			c, err := api.New(api.Config{Addresses: []string{s.URL}, TLS: s.Client().Transport.(*http.Transport).TLSClientConfig}) //nolint:forcetypeassert // httptest's
			if err != nil {
				t.Fatal(err)
			}
			if err := c.Put(t.Context(), "key", make([]byte, size), api.Write{}); !errors.Is(err, api.ErrNotReached) {
				unknown++
				t.Log(err)
			}
		}
		if unknown > 0 {
			t.Errorf("%d bytes: %d of 20 writes have an unknown outcome", size, unknown)
		}
	}
}
