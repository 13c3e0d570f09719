// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authority

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

var terms = Terms{ServerName: "server.dc1.consul"}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func verify(leaf *x509.Certificate, root Authority, host string) error {
	roots := x509.NewCertPool()
	roots.AddCert(root.Cert)
	_, err := leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host})
	return err
}

// Whatever name a node requests, its certificate is valid, and not for the servers.
func TestRequestedNames(t *testing.T) {
	s := must(New("a", terms, time.Now()))
	for name, signed := range map[string]bool{
		"web.example.com": true, "*.example.com": true, "client.dc1.consul": true, "dc1.consul": true, "myserver.dc1.consul": true, "A_b": true,
		"server.dc1.consul": false, "SERVER.dc1.consul": false, "a.server.dc1.consul": false, "*.server.dc1.consul": false,
		"*.dc1.consul": false, "*.consul": false, "server.dc1.consul.": false, "*": false, "": false, "a..b": false, "a b": false, "ü": false,
	} {
		leaf := must(x509.ParseCertificate(must(s.Sign(s.Key.Public(), "web", []string{name, "10.0.0.1"}, time.Now(), time.Hour))))
		if got := slices.Contains(leaf.DNSNames, name); got != signed {
			t.Errorf("%q is in the certificate: %t", name, got)
		}
		if err := verify(leaf, s.Authority, "10.0.0.1"); err != nil {
			t.Errorf("with %q: %v", name, err)
		}
		if verify(leaf, s.Authority, terms.ServerName) == nil {
			t.Errorf("with %q, the certificate is valid for the servers", name)
		}
	}
}

// The test fails without the name constraint.
func TestKeyCannotSignTheNameOfServers(t *testing.T) {
	s := must(New("a", terms, time.Now()))
	template := &x509.Certificate{DNSNames: []string{terms.ServerName}, NotAfter: time.Now().Add(time.Hour)}
	leaf := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, s.Cert, s.Key.Public(), s.Key))))
	if verify(leaf, s.Authority, terms.ServerName) == nil {
		t.Error("an HTTPS client accepts the certificate")
	}
}

func TestParseRefusesOtherCAs(t *testing.T) {
	s := must(New("a", terms, time.Now()))
	for name, change := range map[string]func(c, parent *x509.Certificate){
		"no mark":       func(c, _ *x509.Certificate) { c.Subject.OrganizationalUnit = nil },
		"another ID":    func(c, _ *x509.Certificate) { c.Subject.SerialNumber = "00" },
		"intermediates": func(c, _ *x509.Certificate) { c.MaxPathLen, c.MaxPathLenZero = -1, false },
		"another issuer": func(_, parent *x509.Certificate) {
			parent.Subject, parent.RawSubject = pkix.Name{CommonName: "root"}, nil
		},
	} {
		template, parent := *s.Cert, *s.Cert
		template.RawSubject = nil
		change(&template, &parent)
		if _, err := Parse(must(x509.CreateCertificate(rand.Reader, &template, &parent, s.Key.Public(), s.Key))); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// What In lists from any settings is an authority under its own name, and survives an offer.
func FuzzIn(f *testing.F) {
	s := must(New("a", terms, time.Now()))
	change := Change{}
	change.Add(s.Authority)
	f.Add(s.ID(), *change[s.Setting()], "2027-01-01T00:00:00Z")
	f.Add("00", *change[s.Setting()], "")
	f.Fuzz(func(t *testing.T, id, value, retired string) {
		name := settings.Authority + id
		all := In(map[string]string{name: value, name + settings.RetiredSuffix: retired})
		for _, a := range must(Offered(all.Offer())) {
			if issuer, marked := IssuerOf(a.Cert); !marked || issuer != id || !a.Retired.Equal(all[0].Retired) {
				t.Errorf("the setting %q lists %v, retired at %v", name, a.Cert.Subject, a.Retired)
			}
		}
	})
}
