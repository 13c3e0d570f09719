// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package apiclient_test

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/apiclient"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const cluster = "11111111-2222-4333-8444-555555555555"

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// issue returns a certificate and its key in PEM.
func issue(t *testing.T, ca *pki.CA, role pki.Role, lifetime time.Duration, hosts ...string) (cert, key string) {
	t.Helper()
	private, request, err := pki.NewClientRequest()
	if err != nil {
		t.Fatal(err)
	}
	signed := must(ca.Sign(must(pki.ClientRequestKey(request)), pki.Identity{Cluster: cluster, Role: role, Name: "x"}, hosts, time.Now(), lifetime))
	return string(pki.EncodeCerts(signed)), string(private)
}

func TestExplain(t *testing.T) {
	for _, name := range []string{"HTTP_ADDR", "HTTP_TOKEN", "HTTP_TOKEN_FILE", "CACERT", "CLIENT_CERT", "CLIENT_KEY", "TLS_SERVER_NAME"} {
		t.Setenv("HOLDFAST_"+name, "")
	}
	ca, other := must(pki.NewCA(cluster, time.Now(), time.Hour)), must(pki.NewCA(cluster, time.Now(), time.Hour))
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refusals := map[string]string{"": "Permission denied: anonymous token lacks permission", "s3cret-old": "ACL not found", "s3cret-weak": "Permission denied"}
		if text, refused := refusals[r.Header.Get("X-Consul-Token")]; refused {
			http.Error(w, text, http.StatusForbidden)
			return
		}
		_, _ = io.WriteString(w, "true")
	})
	plain, s := httptest.NewServer(handler), httptest.NewUnstartedServer(handler)
	defer plain.Close()
	cert, key := issue(t, ca, pki.Node, time.Hour, "127.0.0.1")
	s.TLS = &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair([]byte(cert), []byte(key)))}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	s.TLS.ClientCAs.AddCert(ca.Cert)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	defer s.Close()
	closed := must(net.Listen("tcp", "127.0.0.1:0"))
	down := "https://" + closed.Addr().String()
	_ = closed.Close()

	good := apiclient.Config{Endpoints: []string{down, s.URL}, CACertificate: string(pki.EncodeCerts(ca.Cert)), Token: "s3cret\n"}
	good.ClientCertificate, good.ClientKey = issue(t, ca, pki.Client, time.Hour)
	file := func(t *testing.T, variable, text string) {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv(variable, path)
	}
	type config = apiclient.Config
	for name, tc := range map[string]struct {
		change func(*testing.T, *config)
		want   string
	}{
		"valid": {func(*testing.T, *config) {}, ""},
		"environment": {func(t *testing.T, c *config) {
			t.Setenv("HOLDFAST_HTTP_ADDR", down+", "+s.Listener.Addr().String())
			file(t, "HOLDFAST_CACERT", c.CACertificate)
			file(t, "HOLDFAST_CLIENT_CERT", c.ClientCertificate)
			file(t, "HOLDFAST_CLIENT_KEY", c.ClientKey)
			file(t, "HOLDFAST_HTTP_TOKEN_FILE", c.Token)
			*c = config{}
		}, ""},
		"the block wins": {func(t *testing.T, _ *config) { t.Setenv("HOLDFAST_HTTP_TOKEN", "s3cret-old") }, ""},
		"HTTP ignores TLS files": {func(t *testing.T, c *config) {
			file(t, "HOLDFAST_CACERT", "x")
			*c = config{Endpoints: []string{plain.URL}, Token: c.Token}
		}, ""},
		"a key in a variable": {func(t *testing.T, c *config) { t.Setenv("HOLDFAST_CLIENT_KEY", c.ClientKey); c.ClientKey = "" }, "instead of a path"},
		"another CA":          {func(_ *testing.T, c *config) { c.CACertificate = string(pki.EncodeCerts(other.Cert)) }, "is not trusted"},
		"a path as CA":        {func(_ *testing.T, c *config) { c.CACertificate = "ca.crt" }, "Invalid CA certificate"},
		"another name":        {func(_ *testing.T, c *config) { c.TLSServerName = "kv.example.com" }, "for another name"},
		"a foreign certificate": {func(t *testing.T, c *config) {
			c.ClientCertificate, c.ClientKey = issue(t, other, pki.Client, time.Hour)
		}, "is not valid for the cluster's CA"},
		"an expired certificate": {func(t *testing.T, c *config) {
			c.ClientCertificate, c.ClientKey = issue(t, ca, pki.Client, -time.Minute)
		}, "has expired"},
		"no certificate":       {func(_ *testing.T, c *config) { c.ClientCertificate, c.ClientKey = "", "" }, "none is configured"},
		"another key":          {func(_ *testing.T, c *config) { c.ClientKey = key }, "do not belong together"},
		"the HTTP port":        {func(_ *testing.T, c *config) { c.Endpoints = []string{plain.Listener.Addr().String()} }, "does not use TLS"},
		"no token":             {func(_ *testing.T, c *config) { c.Token = "" }, "requires a token"},
		"an expired token":     {func(_ *testing.T, c *config) { c.Token = "s3cret-old" }, "the token has expired"},
		"a missing permission": {func(_ *testing.T, c *config) { c.Token = "s3cret-weak" }, "lacks a permission"},
		"two tokens":           {func(_ *testing.T, c *config) { c.Token = "s3cret\ns3cret" }, "Invalid token"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := good
			tc.change(t, &cfg)
			c, err := cfg.Client(nil)
			if err == nil {
				defer c.Close()
				err = cfg.Explain(c.Put(t.Context(), "k", nil, api.Write{}))
			}
			if err == nil && tc.want == "" {
				return
			}
			if tc.want == "" || !errors.Is(err, apiclient.ErrCredentials) || !strings.Contains(err.Error(), tc.want) || problem.Of(err).Next == "" {
				t.Fatalf("got %v, want %q and a remedy", err, tc.want)
			}
			if strings.Contains(err.Error(), "s3cret") || strings.Contains(err.Error(), "PRIVATE KEY") {
				t.Errorf("the error has a secret: %v", err)
			}
		})
	}

	outage := must(good.Client([]string{down})).Put(t.Context(), "k", nil, api.Write{})
	if err := good.Explain(outage); !errors.Is(err, api.ErrNotReached) || errors.Is(err, apiclient.ErrCredentials) {
		t.Errorf("an outage is blamed on the credentials: %v", err)
	}
	if _, err := (config{Endpoints: []string{"http://kv.example.com:8500"}, Token: "s3cret"}).Client(nil); !errors.Is(err, apiclient.ErrCredentials) {
		t.Errorf("a token over plain HTTP: %v", err)
	}
}
