// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs

package gce

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/metadata"
)

// bucket is a Cloud Storage bucket on the emulated network, for objects that are uploaded in one part. It accepts only the
// token of the machines' service account.
type bucket struct {
	destination string // as backup.destination
	certificate string // PEM, for the machines to trust

	mu      sync.Mutex
	objects map[string][]byte
	first   map[string][]byte // the objects at the first call of keepFirstCluster
}

func newBucket(t *testing.T) *bucket {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{IPAddresses: []net.IP{net.ParseIP(metadata.Gateway)}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(metadata.Gateway, "0"))
	if err != nil {
		t.Fatal(err)
	}
	b := &bucket{objects: map[string][]byte{}, certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}
	web := &httptest.Server{Listener: l, Config: &http.Server{Handler: b, ReadHeaderTimeout: time.Minute},
		TLS: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}}
	web.StartTLS()
	t.Cleanup(web.Close)
	b.destination = "gs://backups/orders?endpoint=" + web.URL
	return b
}

func (b *bucket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || r.Header.Get("Authorization") != "Bearer "+metadata.AccessToken {
		http.Error(w, "unauthorized", http.StatusUnauthorized)
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	const objects = "/storage/v1/b/backups/o"
	name, q := strings.TrimPrefix(r.URL.Path, objects+"/"), r.URL.Query()
	switch {
	case r.Method == http.MethodPost:
		w.Header().Set("Location", "https://"+r.Host+"/session?name="+url.QueryEscape(q.Get("name")))
	case r.Method == http.MethodPut:
		b.objects[q.Get("name")] = body
	case r.URL.Path == objects:
		var items []map[string]string
		for _, name := range slices.Sorted(maps.Keys(b.objects)) {
			items = append(items, map[string]string{"name": name, "size": strconv.Itoa(len(b.objects[name]))})
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"items": items}) // the client reports a short response
	case b.objects[name] == nil:
		http.NotFound(w, r)
	case r.Method == http.MethodDelete:
		delete(b.objects, name)
	default:
		_, _ = w.Write(b.objects[name]) // as above
	}
}

// keepFirstCluster deletes the backups of restored clusters. Otherwise a second restore would need a prefix to select a
// cluster.
func (b *bucket) keepFirstCluster() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.first == nil {
		b.first = b.objects
	}
	b.objects = maps.Clone(b.first)
}

// hasBackup reports whether a backup was uploaded.
func (b *bucket) hasBackup() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.ContainsFunc(slices.Collect(maps.Keys(b.objects)), func(name string) bool { return strings.HasSuffix(name, ".snap") })
}
