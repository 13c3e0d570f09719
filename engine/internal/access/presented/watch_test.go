// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package presented

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

const day = 24 * time.Hour

var address = &net.TCPAddr{IP: net.IPv4(10, 0, 0, 7), Port: 4711}

// yearly returns a certificate for a year, of which some time is left.
func yearly(name string, left time.Duration) *x509.Certificate {
	end := time.Now().Add(left)
	return &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: end.Add(-365 * day), NotAfter: end}
}

func connect(w *Watch, chain ...*x509.Certificate) (closed func()) {
	return w.Accepted([][]*x509.Certificate{chain}, address)
}

func expect(t *testing.T, w *Watch, when, want string) {
	t.Helper()
	var got string
	for _, p := range w.Problems(time.Now()) {
		got += p.Why
	}
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("%s, the status has %q, want %q", when, got, want)
	}
}

func TestRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, old := New(hclog.NewNullLogger()), yearly("shop", 40*day)
		closed := connect(w, old)
		expect(t, w, "40 days before", "")
		time.Sleep(11 * day)
		expect(t, w, "with a connection that stays open", `"shop" from 10.0.0.7 expires at 2000-02-10`)
		connect(w, yearly("another", 300*day))()
		expect(t, w, "after another client has connected", "shop")

		renewed := yearly("shop", 365*day)
		connect(w, renewed)()
		expect(t, w, "while a connection has the old one", "shop")
		closed()
		expect(t, w, "after the renewal", "")

		connect(w, old)()
		connect(w, renewed)()
		expect(t, w, "while a second instance has the old one", "shop")
		time.Sleep(overlap)
		connect(w, renewed)()
		expect(t, w, "after that has stopped", "")

		connect(w, yearly("job", 9*day))()
		time.Sleep(day)
		expect(t, w, "a day after a job", "job")
		time.Sleep(day)
		expect(t, w, "after the job has stopped coming", "")
	})
}

func TestWhatIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hourly := yearly("hourly", time.Minute)
		hourly.NotBefore = hourly.NotAfter.Add(-time.Hour)
		for want, chain := range map[string][]*x509.Certificate{
			"": {hourly},
			`"shop" from 10.0.0.7, whose issuer "team" expires`: {yearly("shop", 300*day), yearly("team", day), yearly("root", 300*day)},
			`"a\n\x1b[2J\u202e\xff\"" from`:                     {yearly("a\n\x1b[2J\u202e\xff\"", day)},
			`"` + strings.Repeat("x", maxName) + `" from`:       {yearly(strings.Repeat("x", 5000), day)},
		} {
			w := New(hclog.NewNullLogger())
			connect(w, chain...)
			expect(t, w, "after a connection", want)
		}
	})
}

func TestRecordsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		w := New(hclog.New(&hclog.LoggerOptions{Output: &log}))
		for i := range 2 * maxCertificates {
			connect(w, yearly(fmt.Sprint("early", i), 300*day))
		}
		urgent := yearly("urgent", day)
		connect(w, urgent)
		for i := range maxCertificates {
			connect(w, yearly(fmt.Sprint("late", i), 200*day))
			connect(w, urgent)
		}
		expect(t, w, "among many", "urgent")
		if lines := strings.Count(log.String(), "\n"); len(w.mu.byName) != maxCertificates || w.mu.count != maxCertificates || lines != 1 {
			t.Errorf("there are %d names, %d records and %d lines in the log", len(w.mu.byName), w.mu.count, lines)
		}
	})
}

// selfSigned returns a certificate like yearly's that can be verified, and a pool with it.
func selfSigned(t *testing.T, name string, left time.Duration) (*x509.Certificate, *x509.CertPool) {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := yearly(name, left)
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AddCert(cert)
	return cert, roots
}

func TestRefusalIsCriticalForACertificateInUse(t *testing.T) {
	for name, tc := range map[string]struct {
		accepted, renewed, closed, failing bool
		renewedAgain                       time.Duration // after the old connection has closed
	}{
		"an old connection is open":         {accepted: true, failing: true},
		"another instance was renewed":      {accepted: true, renewed: true, failing: true},
		"the old instance connects again":   {accepted: true, renewed: true, closed: true, failing: true},
		"the renewed one connects first":    {accepted: true, renewed: true, closed: true, renewedAgain: rememberRefusal - time.Second, failing: true},
		"the old instance has long stopped": {accepted: true, renewed: true, closed: true, renewedAgain: rememberRefusal},
		"the node has not seen the client":  {},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := New(hclog.NewNullLogger())
			old, roots := selfSigned(t, "shop", 10*day)
			var closed func()
			if tc.accepted {
				closed = connect(w, old)
			}
			renewed := yearly("shop", 365*day)
			if tc.renewed {
				connect(w, renewed)
			}
			time.Sleep(11 * day)
			if tc.closed {
				closed()
			}
			if tc.renewedAgain > 0 {
				time.Sleep(tc.renewedAgain)
				connect(w, renewed)
			}
			w.Refused([]*x509.Certificate{old}, roots, address)
			found := w.Problems(time.Now())
			if len(found) != 1 || found[0].Failing != tc.failing || health.KindOf(found[0].Kind) != health.ClientCertificate {
				t.Errorf("%s: the status has %#v", name, found)
			}
		})
	}
}
