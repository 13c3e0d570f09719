// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

// retiredGrace is how long a node keeps the certificate of a retired authority. By then the other client nodes trust its successor.
const retiredGrace = 2 * checkInterval

// authorities is what a client node knows about the enrollment authorities of its cluster.
type authorities struct {
	list authority.List
	// current is true if the last server that was contacted has confirmed the list.
	current bool
	// retiredSince is when the node learned that the authority of its certificate is retired, or zero.
	retiredSince time.Time
}

func authoritiesFile(d pki.Dir) string { return filepath.Join(string(d), "authorities.crt") }

// readAuthorities returns the authorities that a node has stored. It learns them again if the file is damaged or unreadable.
func readAuthorities(d pki.Dir) (all authority.List, err error) {
	certs, err := pki.ReadCerts(authoritiesFile(d))
	for _, cert := range certs {
		if a, err := authority.Parse(cert.Raw); err == nil {
			all = append(all, a)
		}
	}
	return all, failedRead(err)
}

// receiveOffer reads the first message of a server. One that has not selected ALPNWithOffer sends none.
func receiveOffer(conn *tls.Conn) (_ authority.List, current bool, err error) {
	if conn.ConnectionState().NegotiatedProtocol != enrollproto.ALPNWithOffer {
		return nil, true, nil
	}
	if err := conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return nil, false, err
	}
	offer, err := enrollproto.ReadOffer(conn)
	if err != nil {
		return nil, false, err
	}
	list, err := authority.Offered(offer)
	return list, offer.Current, err
}

// adoptAuthorities trusts and stores the authorities that a server offers.
func (k *Keeper) adoptAuthorities(conn *tls.Conn) error {
	list, current, err := receiveOffer(conn)
	k.known.current = current
	if err != nil || !current {
		return err
	}
	if k.Certs != nil {
		k.Authorities().Set(list)
	}
	if !slices.EqualFunc(list.Certs(), k.known.list.Certs(), (*x509.Certificate).Equal) {
		if err := pki.WriteCerts(authoritiesFile(k.opts.Dir), list.Certs()...); err != nil {
			return err
		}
	}
	k.known.list = list
	return nil
}

// outdated reports whether the certificates of the authority with an ID must be replaced before they expire.
func (a *authorities) outdated(id string, now time.Time) bool {
	issuer, trusted := a.list.Find(id)
	switch {
	case !a.current:
		return false
	case !trusted:
		return true
	case issuer.Active():
		a.retiredSince = time.Time{}
		return false
	case a.retiredSince.IsZero():
		a.retiredSince = now
	}
	return now.Sub(a.retiredSince) >= retiredGrace
}
