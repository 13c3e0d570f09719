// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package authority

import (
	"cmp"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// A List has the authorities that a cluster trusts. It is not modified once it is shared.
type List []Authority

// In returns the authorities among the cluster's settings, sorted by server and age. It omits invalid ones.
func In(set map[string]string) (all List) {
	for name, value := range set {
		if !settings.IsAuthorityCertificate(name) {
			continue
		}
		der, err := base64.StdEncoding.DecodeString(value)
		if err != nil {
			continue
		}
		a, err := Parse(der)
		if err != nil || a.Setting() != name {
			continue
		}
		a.Retired, _ = time.Parse(time.RFC3339, set[a.RetiredSetting()]) // zero if it is not set
		all = append(all, a)
	}
	slices.SortFunc(all, func(a, b Authority) int {
		return cmp.Or(strings.Compare(a.Server(), b.Server()), a.Cert.NotBefore.Compare(b.Cert.NotBefore), strings.Compare(a.ID(), b.ID()))
	})
	return all
}

// Setting returns the name of the setting with the authority's certificate.
func (a Authority) Setting() string { return settings.Authority + a.ID() }

// RetiredSetting returns the name of the setting that retires the authority.
func (a Authority) RetiredSetting() string { return a.Setting() + settings.RetiredSuffix }

// A Change is a change of the cluster's settings.
type Change map[string]*string

// Add makes the cluster trust an authority.
func (c Change) Add(a Authority) { c[a.Setting()] = new(base64.StdEncoding.EncodeToString(a.Cert.Raw)) }

// Retire makes the server of an authority replace it, and its client nodes renew their certificates.
func (c Change) Retire(a Authority, now time.Time) {
	c[a.RetiredSetting()] = new(now.UTC().Format(time.RFC3339))
}

// Drop makes the certificates of an authority invalid.
func (c Change) Drop(a Authority) {
	c[a.Setting()] = nil
	c[a.RetiredSetting()] = nil
}

// Find returns the authority with an ID.
func (l List) Find(id string) (Authority, bool) {
	i := slices.IndexFunc(l, func(a Authority) bool { return a.ID() == id })
	if i < 0 {
		return Authority{}, false
	}
	return l[i], true
}

// Certs returns the certificates of the authorities.
func (l List) Certs() (all []*x509.Certificate) {
	for _, a := range l {
		all = append(all, a.Cert)
	}
	return all
}

// Offer returns the list as a server sends it to client nodes.
func (l List) Offer() enrollproto.Offer {
	offer := enrollproto.Offer{Current: true}
	for _, a := range l {
		offer.Authorities = append(offer.Authorities, enrollproto.Authority{Certificate: a.Cert.Raw, Retired: a.Retired})
	}
	return offer
}

// Offered reverses List.Offer.
func Offered(offer enrollproto.Offer) (all List, _ error) {
	for _, offered := range offer.Authorities {
		a, err := Parse(offered.Certificate)
		if err != nil {
			return nil, err
		}
		a.Retired = offered.Retired
		all = append(all, a)
	}
	return all, nil
}

// Trust holds the authorities that a node trusts at present. The zero value trusts none. It is safe for concurrent use.
type Trust struct {
	list   atomic.Pointer[List]
	missed atomic.Bool
}

// Set replaces the authorities.
func (t *Trust) Set(l List) {
	t.list.Store(&l)
	t.missed.Store(false)
}

// List returns the authorities.
func (t *Trust) List() List {
	if l := t.list.Load(); l != nil {
		return *l
	}
	return nil
}

// Pool returns the roots that verify the certificates of the authority with an ID.
func (t *Trust) Pool(id string) (*x509.CertPool, error) {
	a, found := t.List().Find(id)
	if !found {
		t.missed.Store(true)
		return nil, fmt.Errorf("its certificate is from the enrollment authority %.32q, which this node does not trust", id)
	}
	pool := x509.NewCertPool()
	pool.AddCert(a.Cert)
	return pool, nil
}

// Missed reports whether Pool has failed since the last Set, so that the list may be outdated.
func (t *Trust) Missed() bool { return t.missed.Load() }

// Has reports whether the authority with an ID is trusted.
func (t *Trust) Has(id string) bool {
	_, found := t.List().Find(id)
	return found
}
