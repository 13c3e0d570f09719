// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package console_test

import (
	"crypto/ecdsa"
	"crypto/x509"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// TestBrowserHTTPS edits a key through a listener that requires a client certificate, which the browser has imported from a
// PKCS #12 file. It fails without that import.
func TestBrowserHTTPS(t *testing.T) {
	const clusterID = "5f1d3c52-0000-4000-8000-0000000000aa"
	if _, err := exec.LookPath("pk12util"); err != nil {
		t.Skip("requires pk12util on PATH: scripts/deps.sh browser installs it")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ca, err := pki.NewCA(clusterID, time.Now(), pki.CALifetime)
	must(err)
	issue := func(role pki.Role, name string, hosts ...string) (*ecdsa.PrivateKey, *x509.Certificate) {
		key, err := pki.NewKey()
		must(err)
		cert, err := ca.Sign(key.Public(), pki.Identity{Cluster: clusterID, Role: role, Name: name}, hosts, time.Now(), time.Hour)
		must(err)
		return key, cert
	}
	dir := pki.Dir(filepath.Join(t.TempDir(), "pki"))
	key, cert := issue(pki.Node, "a", "127.0.0.1")
	must(dir.Make())
	must(pki.WriteCerts(dir.CA(), ca.Cert))
	must(pki.WriteCerts(dir.Node().Cert, cert))
	must(pki.WriteKey(dir.Node().Key, key))

	ctx := browserWith(t, func(home string) {
		key, cert := issue(pki.Client, "alice")
		bundle, err := pkcs12.Modern.Encode(key, cert, nil, "password")
		must(err)
		file, store, profile := filepath.Join(home, "alice.p12"), filepath.Join(home, ".pki", "nssdb"), filepath.Join(home, "profile", "Default")
		must(os.WriteFile(file, bundle, 0o600))
		must(os.MkdirAll(store, 0o700))
		for _, words := range [][]string{
			{"certutil", "-N", "--empty-password"},
			{"certutil", "-A", "-n", "cluster", "-t", "C,,", "-i", dir.CA()},
			{"pk12util", "-i", file, "-W", "password"},
		} {
			if out, err := exec.CommandContext(t.Context(), words[0], append(words[1:], "-d", "sql:"+store)...).CombinedOutput(); err != nil {
				t.Fatalf("%q: %v: %s", words, err, out)
			}
		}
		// A headless browser cannot ask which certificate to present.
		const selectAny = `{"profile": {"content_settings": {"exceptions": {"auto_select_certificate": {"https://127.0.0.1:*,*": {"setting": {"filters": [{}]}}}}}}}`
		must(os.MkdirAll(profile, 0o700))
		must(os.WriteFile(filepath.Join(profile, "Preferences"), []byte(selectAny), 0o600))
	})

	certs, err := pki.Open(dir.Node(), pki.Identity{}, pki.Options{})
	must(err)
	c := cluster.New(t, cluster.Options{ID: clusterID, Servers: 1, Configure: func(cfg *node.Config) {
		cfg.Timing, cfg.Security, cfg.HTTPSAddress = node.Timing{HandOverAfter: time.Hour}, certs, "127.0.0.1:0"
	}})
	server := c.Node(c.Leader("default"))
	base := "https://" + server.HTTPSAddr()
	p := open(t, ctx, base+"/ui", 1280, 900, "light")
	p.shows("1 of 1 voter responding")
	p.press("Keys")
	p.enter("Key", "greeting")
	p.press("Open or create")
	p.enter("Value", "hello")
	p.press("Save")
	p.shows("Saved.")
	p.check(base)
	plain := &site{Cluster: c, t: t, client: "http://" + server.HTTPAddr()}
	if got := plain.call("GET", "/v1/kv/greeting?raw", ""); got != "hello" {
		t.Errorf("the value is %q", got)
	}
}
