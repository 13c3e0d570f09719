// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package buckets

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/fsouza/fake-gcs-server/fakestorage"
	"github.com/versity/versitygw/backend/meta"
	"github.com/versity/versitygw/backend/posix"
	"github.com/versity/versitygw/embedgw"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// TestMain replaces the cloud metadata services with a local stub, and fails if any test queries it.
func TestMain(m *testing.M) {
	var asked atomic.Int32
	machine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		http.NotFound(w, r)
	}))
	for name, value := range map[string]string{
		"AWS_EC2_METADATA_DISABLED": "true", "AWS_EC2_METADATA_SERVICE_ENDPOINT": machine.URL, "GCE_METADATA_HOST": machine.Listener.Addr().String(),
		"AWS_CONFIG_FILE": "/dev/null", "AWS_SHARED_CREDENTIALS_FILE": "/dev/null", "GOOGLE_APPLICATION_CREDENTIALS": "/dev/null",
	} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	machine.Close()
	if n := asked.Load(); n > 0 {
		fmt.Fprintf(os.Stderr, "the metadata stub received %d requests, want 0\n", n)
		code = 1
	}
	os.Exit(code)
}

// server is an object store with a bucket named "backups".
type server struct {
	*wire
	backup func(bucket string) options.Backup
	// denied and missing are the server's messages for wrong credentials and for a missing bucket.
	denied, missing string
	stranger        string // path of a credentials file that the server rejects
}

func write(t *testing.T, name, text string) string {
	t.Helper()
	name = filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// startS3 starts an S3 server. Versity's library supports only one at a time per process.
func startS3(t *testing.T) *server {
	s := &server{wire: newWire(t), denied: "Access Key Id you provided does not exist", missing: "NoSuchBucket"}
	dir, side := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "backups"), 0o700); err != nil {
		t.Fatal(err)
	}
	attributes, err := meta.NewSideCar(side)
	if err != nil {
		t.Fatal(err)
	}
	files, err := posix.New(dir, attributes, posix.PosixOpts{SideCarDir: side})
	if err != nil {
		t.Fatal(err)
	}
	s.to = &net.UnixAddr{Net: "unix", Name: filepath.Join(t.TempDir(), "s3")}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1) // one result
	go func() {
		ended <- embedgw.RunVersityGW(ctx, files, &embedgw.Config{
			RootUserAccess: "holdfast", RootUserSecret: "secret", Ports: []string{s.to.String()}, MaxConnections: 100, MaxRequests: 100, MultipartMaxParts: 10000, Quiet: true,
		})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	const profile = "[default]\naws_access_key_id = %s\naws_secret_access_key = secret\n"
	own := write(t, "credentials", fmt.Sprintf(profile, "holdfast"))
	s.stranger = write(t, "credentials", fmt.Sprintf(profile, "stranger"))
	s.backup = func(bucket string) options.Backup {
		return options.Backup{Destination: "s3://" + bucket + "/orders?endpoint=http://" + s.ln.Addr().String(), CredentialsFile: own}.WithDefaults()
	}
	return s
}

func startGS(t *testing.T) *server {
	s := &server{wire: newWire(t), denied: "Invalid Credentials", missing: "404"}
	url := "http://" + s.ln.Addr().String()
	fake, err := fakestorage.NewServerWithOptions(fakestorage.Options{NoListener: true, ExternalURL: url, PublicHost: s.ln.Addr().String(), StorageRoot: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(fake.Stop)
	fake.CreateBucketWithOpts(fakestorage.CreateBucketOpts{Name: "backups"})
	// The emulator does not authenticate requests, so check the token here.
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer holdfast" {
			http.Error(w, `{"error": {"code": 401, "message": "Invalid Credentials"}}`, http.StatusUnauthorized)
			return
		}
		fake.HTTPHandler().ServeHTTP(w, r)
	}))
	t.Cleanup(web.Close)
	s.to = web.Listener.Addr()
	own := account(t, "holdfast")
	s.stranger = account(t, "stranger")
	s.backup = func(bucket string) options.Backup {
		return options.Backup{Destination: "gs://" + bucket + "/orders?endpoint=" + url, CredentialsFile: own}.WithDefaults()
	}
	return s
}

// account returns the path of a service account's key file, and starts a server that issues its tokens.
func account(t *testing.T, token string) string {
	t.Helper()
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": %q, "token_type": "Bearer", "expires_in": 3600}`, token)
	}))
	t.Cleanup(tokens.Close)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	b, err := json.Marshal(map[string]string{
		"type": "service_account", "client_email": token + "@example.com", "token_uri": tokens.URL,
		"private_key": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
	})
	if err != nil {
		t.Fatal(err)
	}
	return write(t, "account.json", string(b))
}
