// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"bytes"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// fakeCertificates is a peernet.Security whose certificates have only a validity period.
type fakeCertificates struct {
	peernet.Security
	certs map[string]*x509.Certificate
}

func (fakeCertificates) Expirations() map[string]time.Time     { return nil }
func (e fakeCertificates) InUse() map[string]*x509.Certificate { return e.certs }

// An expiring certificate is logged and reported in the status. Otherwise it would expire without warning and make the
// node unreachable.
func TestCertificateExpiryIsReported(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct {
		life, left time.Duration
		want       string // expected log line, or empty
	}{
		"a year, five weeks left":        {365 * day, 35 * day, ""},
		"a year, four weeks left":        {365 * day, 28 * day, "[WARN]  the certificate node.crt expires soon"},
		"a day, a third of it left":      {day, 8 * time.Hour, ""}, // daily renewal has not happened yet at this point
		"a day, an hour left":            {day, time.Hour, "[WARN]  the certificate node.crt expires soon"},
		"it expired a minute ago":        {365 * day, -time.Minute, "[ERROR] the certificate node.crt has expired"},
		"it expires at this very moment": {365 * day, 0, "[ERROR] the certificate node.crt has expired"},
	} {
		t.Run(name, func(t *testing.T) {
			var log bytes.Buffer
			end := now.Add(c.left)
			n := New(Options{Logger: hclog.New(&hclog.LoggerOptions{Output: &log, DisableTime: true})})
			n.opts.Security = fakeCertificates{certs: map[string]*x509.Certificate{
				"node": {NotBefore: end.Add(-c.life), NotAfter: end}, "ca": {NotBefore: now, NotAfter: now.Add(3650 * day)},
			}}
			told := reminders{}
			for i := range 100 {
				n.checkCertificates(told, now.Add(time.Duration(i)*time.Millisecond))
			}
			if got := log.String(); !strings.HasPrefix(got, c.want) || strings.Count(got, "\n") > 1 || (got == "") != (c.want == "") {
				t.Errorf("the log has %q, want one line of %q", got, c.want)
			}
			problems := n.Problems(now)
			if (len(problems) == 1) != (c.want != "") {
				t.Errorf("the status has %v", problems)
			}
			log.Reset()
			if n.checkCertificates(told, now.Add(day)); c.want != "" && log.Len() == 0 {
				t.Error("the warning was not repeated a day later")
			}
		})
	}
}

// HTTPS may have its own certificate, even on a node without others.
func TestHTTPSCertificateExpiryIsReported(t *testing.T) {
	end := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	var log bytes.Buffer
	n := New(Options{Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	n.opts.Listeners.Certificate = func() *x509.Certificate { return &x509.Certificate{NotBefore: end.AddDate(-1, 0, 0), NotAfter: end} }
	if problems := n.Problems(end.AddDate(0, -2, 0)); len(problems) > 0 {
		t.Errorf("two months before the expiry, the status has %v", problems)
	}
	for now, failing := range map[time.Time]bool{end.Add(-time.Hour): false, end: true} {
		log.Reset()
		n.checkCertificates(reminders{}, now)
		if problems := n.Problems(now); len(problems) != 1 || problems[0].Failing != failing || log.Len() == 0 {
			t.Errorf("at %v, the status has %v, and the log %q", now, problems, log.String())
		}
	}
}

// HTTPS may have its own CA for clients, and still present the node's certificate.
func TestSharedCertificateIsReportedOnce(t *testing.T) {
	end := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	for raw, want := range map[string]int{"node": 1, "other": 2} {
		n := New(Options{Logger: hclog.NewNullLogger()})
		n.opts.Security = fakeCertificates{certs: map[string]*x509.Certificate{"node": {Raw: []byte("node"), NotBefore: end.AddDate(-1, 0, 0), NotAfter: end}}}
		n.opts.Listeners.Certificate = func() *x509.Certificate {
			return &x509.Certificate{Raw: []byte(raw), NotBefore: end.AddDate(-1, 0, 0), NotAfter: end}
		}
		if problems := n.Problems(end.Add(time.Hour)); len(problems) != want {
			t.Errorf("with the %s certificate, the status has %v", raw, problems)
		}
	}
}

// The node and HTTPS reload a shared certificate separately. The test fails if the metrics omit HTTPS while it has the node's.
func TestRenewalOfASharedCertificateEndsTheAlert(t *testing.T) {
	now := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	old := &x509.Certificate{Raw: []byte("old"), NotBefore: now.AddDate(-1, 0, 0), NotAfter: now.Add(time.Hour)}
	renewed := &x509.Certificate{Raw: []byte("renewed"), NotBefore: now, NotAfter: now.AddDate(1, 0, 0)}
	n := New(Options{Logger: hclog.NewNullLogger()})
	n.opts.Security = fakeCertificates{certs: map[string]*x509.Certificate{"node": renewed}}
	for _, step := range []struct {
		https  *x509.Certificate
		ending string
	}{{old, "1"}, {renewed, "0"}} {
		n.opts.Listeners.Certificate = func() *x509.Certificate { return step.https }
		n.checkCertificates(reminders{}, now)
		w := httptest.NewRecorder()
		telemetry.Process().Prometheus().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/", http.NoBody))
		if want := `security_certificate_ending{certificate="https"} ` + step.ending; !strings.Contains(w.Body.String(), want) {
			t.Errorf("with the %s certificate, the metrics lack %s", step.https.Raw, want)
		}
	}
}
