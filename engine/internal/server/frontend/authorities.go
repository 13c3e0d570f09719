// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
)

// AuthorityTruster is a peernet.Security that can trust enrollment authorities.
type AuthorityTruster interface {
	// Authorities returns those that it trusts. A server sets them.
	Authorities() *authority.Trust
}

// errDropped is not peernet.ErrRevoked, because the node keeps its services and locks while it enrolls again.
var errDropped = errors.New("the enrollment authority of its certificate was dropped")

var errServerName = errors.New("the certificate of an enrollment authority cannot have the name of a server")

// setAuthorities trusts the authorities among the cluster's settings, and closes the connections of all others.
func (f *Frontend) setAuthorities(set map[string]string) {
	if s, ok := f.opts.Security.(AuthorityTruster); ok {
		s.Authorities().Set(authority.In(set))
		f.sockets.CloseRevoked(f.dropped)
	}
}

// dropped reports whether a certificate is from an authority that the node does not trust.
func (f *Frontend) dropped(c peernet.Credential) bool {
	if c.Authority == "" {
		return false
	}
	s, ok := f.opts.Security.(AuthorityTruster)
	return !ok || !s.Authorities().Has(c.Authority)
}
