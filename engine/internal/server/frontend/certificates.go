// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

type certificate struct {
	name string // node | ca | https | https_ca
	cert *x509.Certificate
	// repeated means that it is also in use under another name, which reports its problem.
	repeated bool
}

// problem returns the problem with the certificate's expiry, or nil.
func (c certificate) problem(now time.Time) *api.Problem {
	if c.repeated {
		return nil
	}
	return expiryProblem(c.name, c.cert, now)
}

// CertificateLister is a peernet.Security that lists its certificates.
type CertificateLister interface {
	// InUse returns the certificates by name.
	InUse() map[string]*x509.Certificate
}

// CertificateRenewer is a peernet.Security that renews its own certificates.
type CertificateRenewer interface {
	// Problem returns why renewals fail, or nil.
	Problem() *api.Problem
}

// The names of the certificate that HTTPS has in place of the node's, and of the CA in its chain that expires first.
const httpsCertificate, httpsAuthority = "https", "https_ca"

// certificates returns the certificates in use, as far as the node's Security and listeners expose them.
func (f *Frontend) certificates() (all []certificate) {
	if s, ok := f.opts.Security.(CertificateLister); ok {
		in := s.InUse()
		for _, name := range slices.Sorted(maps.Keys(in)) {
			all = append(all, certificate{name: name, cert: in[name]})
		}
	}
	// One that is also the node's stays listed, so that its metrics do not keep the values from a moment when one of the two had
	// been reloaded.
	add := func(name string, current func() *x509.Certificate) {
		if current != nil {
			own := current()
			all = append(all, certificate{name, own, slices.ContainsFunc(all, func(c certificate) bool { return c.cert.Equal(own) })})
		}
	}
	add(httpsCertificate, f.opts.Listeners.Certificate)
	add(httpsAuthority, f.opts.Listeners.Authority)
	return all
}

// expiryProblem returns the problem with a certificate that has expired or expires soon, or nil.
func expiryProblem(name string, c *x509.Certificate, now time.Time) *api.Problem {
	validity := health.Validity{From: c.NotBefore, Until: c.NotAfter}
	if !validity.Ending(now) {
		return nil
	}
	subject, connections := "the certificate "+name+".crt", "all connections"
	next := "Issue a new one with holdfast cert and -overwrite: it is reloaded within 10 s"
	switch name {
	case "ca":
		next = "Replace the CA with holdfast tls rotate -ca; without agents, add the new CA to every ca.crt, and then issue new certificates"
	case httpsAuthority:
		subject, connections, next = "the issuer of the HTTPS certificate", "HTTPS connections", "Add a new CA to its ca_file, and then replace its cert_file and key_file"
	case httpsCertificate:
		subject, connections, next = "the HTTPS certificate", "HTTPS connections", "Replace its cert_file and key_file: they are reloaded within 10 s"
	}
	end := c.NotAfter.UTC().Format(time.RFC3339)
	p := &api.Problem{
		Kind: string(health.Certificate), What: subject + " expires soon", Why: fmt.Sprintf("it expires at %s, after which %s to this node fail", end, connections), Next: next,
	}
	if validity.Ended(now) {
		p.What, p.Why, p.Failing = subject+" has expired", fmt.Sprintf("it expired at %s, and %s to this node fail", end, connections), true
	}
	return p
}

// reminders records when each message was last logged.
type reminders map[string]time.Time

// remindEvery is how often a message is repeated.
const remindEvery = 24 * time.Hour

// measureExpiry sets the gauge of Consul's alert on a node's certificate.
func (f *Frontend) measureExpiry(metrics *telemetry.Sink, now time.Time) {
	var left []time.Duration
	for _, c := range f.certificates() {
		if c.name != "ca" && c.name != httpsAuthority {
			left = append(left, c.cert.NotAfter.Sub(now))
		}
	}
	if len(left) > 0 {
		metrics.Gauge("agent.tls.cert.expiry").Set(slices.Min(left).Seconds())
	}
}

// checkCertificates logs expiring certificates and updates their metrics.
func (f *Frontend) checkCertificates(logged reminders, now time.Time) {
	if metrics := telemetry.Process(); metrics.FollowsConsul() {
		f.measureExpiry(metrics, now)
	}
	if f.opts.Security != nil {
		for name, at := range f.opts.Security.Expirations() { // as Unix time
			telemetry.Process().Gauge("security.certificate.expiration." + name).Set(float64(at.Unix()))
		}
	}
	for _, c := range f.certificates() {
		if c.name == httpsCertificate {
			telemetry.Process().Gauge("security.certificate.expiration.https").Set(float64(c.cert.NotAfter.Unix()))
		}
		p := c.problem(now)
		telemetry.Process().Gauge("security.certificate.ending", telemetry.Label{Name: "certificate", Value: c.name}).SetBool(p != nil)
		if p == nil || now.Sub(logged[p.What]) < remindEvery {
			continue
		}
		logged[p.What] = now
		log := f.log.Warn
		if p.Failing {
			log = f.log.Error
		}
		log(p.What, "why", p.Why, "next", p.Next)
	}
}
