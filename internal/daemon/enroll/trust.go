// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// errUntrusted means that a peer's certificate comes from no trusted CA.
var errUntrusted = errors.New("its certificate is not signed by a CA that this node trusts")

// trust is what a node knows about the CAs of its cluster.
type trust struct {
	// configured holds the CAs from the CA file. stored holds the CAs received from the last server, newest first.
	configured, stored []*x509.Certificate
	scope              pki.Scope
}

// retired reports whether the cluster has replaced a CA and no longer trusts it.
func (t trust) retired(ca *x509.Certificate) bool {
	return len(t.stored) > 0 && !slices.ContainsFunc(t.stored, ca.Equal) && pki.Succeeds(t.stored[0], ca)
}

// verify checks that a chain from the enrollment protocol belongs to a server. It returns the CAs to trust from now on.
func (t trust) verify(chain []*x509.Certificate, now time.Time) ([]*x509.Certificate, error) {
	leaf, offered := chain[0], chain[1:]
	anchors := slices.DeleteFunc(slices.Concat(t.stored, t.configured), t.retired)
	roots := pki.Trust{CAs: slices.Clone(anchors)}
	for _, ca := range offered {
		if slices.ContainsFunc(anchors, func(a *x509.Certificate) bool { return pki.Succeeds(ca, a) }) {
			roots.CAs = append(roots.CAs, ca)
		}
	}
	if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots.Pool(), Intermediates: pki.Trust{CAs: offered}.Pool(), CurrentTime: now}); err != nil {
		if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); unknown {
			return nil, fmt.Errorf("%w, but by %q", errUntrusted, leaf.Issuer.CommonName)
		}
		return nil, err
	}
	if !isServer(t.scope, leaf, roots.CAs) {
		return nil, errors.New("it is not a server")
	}
	if len(t.stored) > 0 && len(offered) > 0 && pki.Succeeds(t.stored[0], offered[0]) {
		return t.stored, nil // a rotation has not reached this server yet
	}
	return slices.DeleteFunc(slices.Clone(offered), t.retired), nil
}

func isServer(s pki.Scope, leaf *x509.Certificate, cas []*x509.Certificate) bool {
	id, clientNode, err := s.Identify(leaf, cas)
	return err == nil && id.Role == pki.Node && !clientNode
}

// due reports whether a node needs a new certificate. server is the certificate of the server that offered cas.
//
// During a rotation the node waits until servers use the new CA, because only then is it trusted everywhere.
func due(own, server *x509.Certificate, cas []*x509.Certificate, now time.Time) bool {
	if own == nil || pki.Issuer(own, cas) == nil {
		return true
	}
	newest := cas[:1]
	rotated := !pki.IsExternal(cas[0]) && pki.Issuer(server, newest) != nil && pki.Issuer(own, newest) == nil // external CAs have no order
	return rotated || inLastThird(own, now)
}

func inLastThird(c *x509.Certificate, now time.Time) bool {
	return now.After(c.NotAfter.Add(-c.NotAfter.Sub(c.NotBefore) / 3))
}
