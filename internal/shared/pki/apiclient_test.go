// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const signingCluster = "11111111-2222-4333-8444-555555555555"

// greedyRequest asks for everything that would identify a server or a CA.
func greedyRequest(t *testing.T, key crypto.Signer, err error) []byte {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	serverAuth, _ := asn1.Marshal([]asn1.ObjectIdentifier{{1, 3, 6, 1, 5, 5, 7, 3, 1}})
	isCA, _ := asn1.Marshal(struct{ IsCA bool }{true})
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
		Subject:  pkix.Name{CommonName: "a", OrganizationalUnit: []string{"node"}},
		DNSNames: []string{"server.dc1.consul", "a." + signingCluster + ".holdfast"}, IPAddresses: []net.IP{{127, 0, 0, 1}},
		URIs:            []*url.URL{{Scheme: "holdfast", Host: signingCluster, Path: "/node/a"}},
		ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 37}, Value: serverAuth}, {Id: asn1.ObjectIdentifier{2, 5, 29, 19}, Value: isCA}},
	}, key)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
}

func TestSignClient(t *testing.T) {
	now := time.Now()
	k := pki.NewKeyring(vfs.OS{}, pki.Dir(filepath.Join(t.TempDir(), "pki")))
	if err := k.MakeCA(pki.Owner{ClusterName: "c", Cluster: signingCluster, Node: "a"}, "", now); err != nil {
		t.Fatal(err)
	}
	withECDSA := func(c elliptic.Curve) []byte {
		key, err := ecdsa.GenerateKey(c, rand.Reader)
		return greedyRequest(t, key, err)
	}
	withRSA := func(bits int) []byte {
		key, err := rsa.GenerateKey(rand.Reader, bits)
		return greedyRequest(t, key, err)
	}
	_, edKey, err := ed25519.GenerateKey(rand.Reader)
	good := greedyRequest(t, edKey, err)

	for name, request := range map[string][]byte{"Ed25519": good, "P-256": withECDSA(elliptic.P256()), "P-384": withECDSA(elliptic.P384()), "RSA": withRSA(2048)} {
		c, err := k.SignClient(request, "app", now, time.Hour)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		id, err := pki.IdentityOf(c)
		if err != nil || id != (pki.Identity{Cluster: signingCluster, Role: pki.Client, Name: "app"}) || c.Subject.CommonName != "app" {
			t.Errorf("%s: identity %v, subject %v: %v", name, id, c.Subject, err)
		}
		if c.IsCA || len(c.DNSNames)+len(c.IPAddresses) > 0 || !slices.Equal(c.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}) {
			t.Errorf("%s: CA %t, names %v %v, usages %v", name, c.IsCA, c.DNSNames, c.IPAddresses, c.ExtKeyUsage)
		}
		if want := now.Add(time.Hour).Truncate(time.Second); !c.NotAfter.Equal(want) {
			t.Errorf("%s: expires at %v, want %v", name, c.NotAfter, want)
		}
	}

	key, _, err := pki.NewClientRequest()
	if err != nil {
		t.Fatal(err)
	}
	damaged, _ := pem.Decode(good)
	damaged.Bytes[len(damaged.Bytes)-1]++
	for _, tc := range []struct {
		request    []byte
		name, want string
		lifetime   time.Duration
	}{
		{withRSA(1024), "app", "its key is not", time.Hour},
		{withECDSA(elliptic.P224()), "app", "its key is not", time.Hour},
		{pem.EncodeToMemory(damaged), "app", "signature is invalid", time.Hour},
		{slices.Concat(key, good), "app", "private key", time.Hour},
		{slices.Concat(good, good), "app", "other text", time.Hour},
		{[]byte("app.csr"), "app", "not a PEM block", time.Hour},
		{make([]byte, 1<<20), "app", "the limit is", time.Hour},
		{good, "../node/a", "must have up to 63 letters", time.Hour},
		{good, "app", "must be positive", 0},
	} {
		if _, err := k.SignClient(tc.request, tc.name, now, tc.lifetime); err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("got %v, want %q", err, tc.want)
		}
	}
}
