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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

type certificate struct {
	name string // node | ca
	cert *x509.Certificate
}

// certificates are those in use, where the node's Security shows them.
func (f *Frontend) certificates() (all []certificate) {
	s, ok := f.opts.Security.(interface {
		InUse() map[string]*x509.Certificate
	})
	if !ok {
		return nil
	}
	in := s.InUse()
	for _, name := range slices.Sorted(maps.Keys(in)) {
		all = append(all, certificate{name, in[name]})
	}
	return all
}

// expiryWarning is for how long before its end a certificate is told to be at it:
// time to find who can make a new one. Of a short life it is the last quarter, for
// what makes certificates every day has its own rhythm, and a node's agent makes the
// next one in the last third.
const expiryWarning = 30 * 24 * time.Hour

// expiryProblem is what is wrong with a certificate that ends soon, nil where nothing is.
func expiryProblem(name string, c *x509.Certificate, now time.Time) *api.Problem {
	left := c.NotAfter.Sub(now)
	if left > min(expiryWarning, c.NotAfter.Sub(c.NotBefore)/4) {
		return nil
	}
	p := &api.Problem{
		What: "the certificate " + name + ".crt expires soon",
		Why:  fmt.Sprintf("it ends at %s, and nobody can connect to this node from then on", c.NotAfter.UTC().Format(time.RFC3339)),
		Next: "Make a new one with holdfast cert and -overwrite: it is taken over within 10 s",
	}
	if name == "ca" {
		p.Next = "Replace the CA with holdfast tls rotate -ca; without agents put the new one beside it in every ca.crt, and then make new certificates"
	}
	if left <= 0 {
		p.What, p.Failing = "the certificate "+name+".crt has expired", true
		p.Why = fmt.Sprintf("it ended at %s, and nobody can connect to this node", c.NotAfter.UTC().Format(time.RFC3339))
	}
	return p
}

// reminders are when something was said last, by what was said.
type reminders map[string]time.Time

// remindEvery is how often the log repeats it.
const remindEvery = 24 * time.Hour

// checkCertificates logs which certificates end, and shows it in the metrics.
func (f *Frontend) checkCertificates(told reminders, now time.Time) {
	if f.opts.Security != nil {
		for name, at := range f.opts.Security.Expirations() { // in seconds since 1970
			telemetry.Process().Gauge("security.certificate.expiration." + name).Set(float64(at.Unix()))
		}
	}
	for _, c := range f.certificates() {
		p := expiryProblem(c.name, c.cert, now)
		telemetry.Process().Gauge("security.certificate.ending", telemetry.Label{Name: "certificate", Value: c.name}).SetBool(p != nil)
		if p == nil || now.Sub(told[p.What]) < remindEvery {
			continue
		}
		told[p.What] = now
		say := f.log.Warn
		if p.Failing {
			say = f.log.Error
		}
		say(p.What, "why", p.Why, "next", p.Next)
	}
}
