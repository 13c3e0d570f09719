// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package presented

import (
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// recordOf describes the chain that lasts longest. A chain ends with the first of its certificates that expires.
func recordOf(chains [][]*x509.Certificate, from net.Addr) *record {
	longest := slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return byExpiry(firstToExpire(a), firstToExpire(b)) })
	leaf, first := longest[0], firstToExpire(longest)
	r := &record{name: nameOf(leaf), validity: health.Validity{From: first.NotBefore, Until: first.NotAfter}, from: from.Network()}
	if first != leaf {
		r.issuer = nameOf(first)
	}
	if host, _, err := net.SplitHostPort(from.String()); err == nil {
		r.from = host
	}
	return r
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

func firstToExpire(chain []*x509.Certificate) *x509.Certificate {
	return slices.MinFunc(chain, byExpiry)
}

// nameOf returns the name of a certificate, shortened and quoted in ASCII, because its holder may have chosen it.
func nameOf(c *x509.Certificate) string {
	name := c.Subject.CommonName
	switch {
	case name != "":
	case len(c.URIs) > 0:
		name = c.URIs[0].String()
	case len(c.DNSNames) > 0:
		name = c.DNSNames[0]
	default:
		name = c.Subject.String()
	}
	return fmt.Sprintf("%+.*q", maxName, name)
}

// formerChains verifies a chain that has expired, at the last moment of its validity. It returns nil if that fails.
func formerChains(chain []*x509.Certificate, roots *x509.CertPool, now time.Time) [][]*x509.Certificate {
	if len(chain) == 0 || roots == nil { // nil would select the system's CAs
		return nil
	}
	end := firstToExpire(chain).NotAfter
	if !now.After(end) {
		return nil
	}
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), CurrentTime: end, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	chains, err := chain[0].Verify(options)
	if err != nil {
		return nil
	}
	// The caller may have appended an expired certificate to a valid chain.
	chains = slices.DeleteFunc(chains, func(verified []*x509.Certificate) bool { return !now.After(firstToExpire(verified).NotAfter) })
	if len(chains) == 0 {
		return nil
	}
	return chains
}
