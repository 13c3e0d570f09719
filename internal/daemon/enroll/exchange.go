// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
)

const (
	// connectTimeout limits dialing and the handshake, and requestTimeout the request after it.
	connectTimeout = 3 * time.Second
	requestTimeout = 5 * time.Second
	// nodeProtocol is offered in addition to the enrollment protocol. A server that does not issue certificates then still
	// completes the handshake, and can be recognized by the negotiated protocol.
	nodeProtocol = "holdfast-rpc"
)

// exchange adopts the CAs of the server at address, and requests a certificate if one is due or renew is set.
func (k *Keeper) exchange(ctx context.Context, address string, t trust, renew bool) error {
	conn, cas, err := k.connect(ctx, address, t)
	if err != nil {
		return err
	}
	defer func() { _ = conn.NetConn().Close() }() // both messages are delimited
	defer context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })()
	if !slices.EqualFunc(cas, t.stored, (*x509.Certificate).Equal) {
		if err := pki.WriteCerts(k.opts.Dir.CA(), cas...); err != nil {
			return err
		}
	}
	if err := k.learnServerCheck(conn.ConnectionState().PeerCertificates[0], cas); err != nil {
		return err
	}
	if err := k.adoptAuthorities(conn); err != nil {
		return err
	}
	var own *x509.Certificate
	if k.Certs != nil {
		own = k.Current().Leaf
	}
	if renew || k.due(own, conn.ConnectionState().PeerCertificates[0], cas) {
		chain, err := k.request(conn, cas)
		if err == nil {
			err = pki.WriteCerts(k.opts.Dir.Node().Cert, chain...)
		}
		if err != nil {
			_ = k.load(cas, own) // the new CAs are useful even so, unless they exclude the current certificate
			return err
		}
		own = chain[0]
		k.known.retiredSince = time.Time{}
		k.reportOmitted(own)
	}
	return k.load(cas, own)
}

// due is like the function due, but also knows the certificates of enrollment authorities.
func (k *Keeper) due(own, server *x509.Certificate, cas []*x509.Certificate) bool {
	now := time.Now()
	if own != nil {
		if id, ok := authority.IssuerOf(own); ok {
			return k.known.outdated(id, now) || inLastThird(own, now)
		}
	}
	return due(own, server, cas, now)
}

// reportOmitted logs the requested names that a new certificate lacks.
func (k *Keeper) reportOmitted(own *x509.Certificate) {
	omitted := slices.DeleteFunc(slices.Clone(k.opts.Hosts), func(host string) bool {
		return slices.Contains(own.DNSNames, host) || own.VerifyHostname(host) == nil
	})
	if len(omitted) == 0 {
		return
	}
	why := "the servers sign with the key of their CA, which would let the node pose as these hosts"
	if _, ok := authority.IssuerOf(own); ok {
		why = "they are invalid, or match the name of the servers"
	}
	k.opts.Logger.Warn("the certificate lacks names from auto_encrypt.dns_san or ip_san", "names", omitted, "why", why)
}

// load activates the certificate files, unless cas and own are already in use.
func (k *Keeper) load(cas []*x509.Certificate, own *x509.Certificate) (err error) {
	if k.Certs == nil {
		k.Certs, err = pki.Open(k.opts.Dir.Node(), k.identity, k.opts.TLS)
		if err == nil {
			k.Authorities().Set(k.known.list)
		}
		return err
	}
	if b := k.Current(); b.Leaf.Equal(own) && slices.EqualFunc(b.CAs, cas, (*x509.Certificate).Equal) {
		return nil
	}
	return k.Reload()
}

// connect returns a connection to a verified server that issues certificates, and the CAs to trust.
func (k *Keeper) connect(ctx context.Context, address string, t trust) (_ *tls.Conn, cas []*x509.Certificate, err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	raw, err := k.opts.Dial(ctx, address)
	if err != nil {
		return nil, nil, err
	}
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{enrollproto.ALPNWithOffer, enrollproto.ALPN, nodeProtocol},
		InsecureSkipVerify: true, // any server will do, so there is no host name; the chain is verified below
		VerifyConnection: func(s tls.ConnectionState) (err error) {
			if cas, err = t.verify(s.PeerCertificates, time.Now()); err == nil && (!enrollproto.Selected(s.NegotiatedProtocol) || len(cas) == 0) {
				err = &enrollproto.Refusal{Why: "it does not issue certificates", Next: "Set auto_encrypt.allow_tls = true on the servers."}
			}
			return err
		},
	})
	if err = conn.HandshakeContext(ctx); err == nil {
		return conn, cas, nil
	}
	_ = raw.Close() // the handshake's error is returned
	if enrollproto.IsBusy(err) {
		err = &enrollproto.Refusal{Why: "it is busy", Next: "The node retries. If this lasts, give the servers more CPU time.", Temporary: true, Busy: true}
	}
	if errors.Is(err, errUntrusted) {
		err = &enrollproto.Refusal{Why: err.Error() + ", so the token was not sent",
			Next: fmt.Sprintf("Put the CA certificate of the cluster in %s, or correct retry_join.", k.opts.CAFile)}
	}
	return nil, nil, err
}

// request returns a new certificate, followed by its issuer if that is an enrollment authority.
func (k *Keeper) request(conn *tls.Conn, cas []*x509.Certificate) ([]*x509.Certificate, error) {
	token, err := k.opts.Token()
	if err != nil {
		return nil, &enrollproto.Refusal{Why: "the token cannot be read: " + err.Error(), Next: "Write its secret to auto_encrypt.token_file."}
	}
	if err := conn.SetDeadline(time.Now().Add(requestTimeout)); err != nil {
		return nil, err
	}
	request := enrollproto.Request{
		Token: token, Node: k.opts.Node, Address: k.opts.Address, Hosts: k.opts.Hosts, CSR: k.csr, Proof: enrollproto.Prove(k.opts.GossipKey, k.csr),
	}
	if err := enrollproto.Write(conn, request); err != nil {
		return nil, err
	}
	response, err := enrollproto.Read[enrollproto.Response](conn)
	if err != nil {
		return nil, err
	}
	if response.Refusal != nil {
		return nil, response.Refusal
	}
	cert, err := x509.ParseCertificate(response.Certificate)
	if err != nil {
		return nil, err
	}
	if issuer := pki.Issuer(cert, k.known.list.Certs()); issuer != nil {
		return []*x509.Certificate{cert, issuer}, nil
	}
	if pki.Issuer(cert, cas) == nil {
		return nil, errors.New("its CA changed during the request")
	}
	return []*x509.Certificate{cert}, nil
}
