// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// A certificate is only its description. That is enough to decide who trusts whom.

var expiry = time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)

func lists(cas []agentapi.Certificate, fingerprint string) bool {
	return slices.ContainsFunc(cas, func(ca agentapi.Certificate) bool { return ca.Fingerprint == fingerprint })
}

func (m *machine) trusts(peer *machine) bool { return lists(m.pki.CAs, peer.pki.Certificate.Issuer) }

// certify gives a server its certificate, and synchronizes the CA with its copy on the data disk.
func (m *machine) certify() {
	d := m.disk()
	if len(m.pki.CAs) == 0 {
		m.pki = d.ca
		m.pki.Certificate = nil
	}
	if !m.pki.CAKey {
		return
	}
	have := m.pki.Certificate
	if have == nil || (have.Issuer == m.pki.CAs[0].Fingerprint && m.pki.Rotation != m.spec.TLS.Rotation) {
		m.issue()
	}
	d.ca = m.pki
}

func (m *machine) issue() {
	m.pki.Certificate = &agentapi.Certificate{Fingerprint: m.w.newID(), Issuer: m.pki.CAs[0].Fingerprint, NotAfter: expiry}
	m.pki.Rotation = m.spec.TLS.Rotation
}

func (m *machine) certificates() agentapi.PKI {
	p := m.pki
	p.Recipient = "age1" + m.id
	if m.placed && p.CAKey {
		p.CACopy = agentapi.CACopyCurrent
	}
	return p
}

func (a agent) PKI(context.Context) (agentapi.PKI, error) {
	a.w.mu.Lock()
	defer a.w.mu.Unlock()
	return a.certificates(), nil
}

func (a agent) MakeCA(ctx context.Context, ca agentapi.NewCA) (agentapi.PKI, error) {
	a.act(func() {
		created := agentapi.Certificate{Fingerprint: a.w.newID(), NotBefore: time.Now(), NotAfter: expiry}
		a.install(agentapi.PKIBundle{Cluster: ca.Cluster, Rotation: ca.Rotation}, []agentapi.Certificate{created}, true)
	})
	return a.PKI(ctx)
}

func (m *machine) install(b agentapi.PKIBundle, cas []agentapi.Certificate, withKey bool) {
	for _, ca := range m.pki.CAs {
		if !lists(cas, ca.Fingerprint) {
			cas = append(cas, ca)
		}
	}
	m.pki = agentapi.PKI{Cluster: b.Cluster, Node: m.node, CAs: cas, CAKey: withKey, CARotation: b.Rotation,
		Certificate: m.pki.Certificate, Rotation: m.pki.Rotation}
}

func (a agent) CAs(ctx context.Context) (agentapi.PKIBundle, error) {
	p, _ := a.PKI(ctx) // it never fails
	cas, err := json.Marshal(p.CAs)
	return agentapi.PKIBundle{Cluster: p.Cluster, Rotation: p.CARotation, CAs: cas}, err
}

func (a agent) ExportPKI(ctx context.Context, _ []string) (agentapi.PKIBundle, error) {
	b, err := a.CAs(ctx)
	b.Sealed = map[string][]byte{agentapi.SealedCAKey: []byte("sealed")}
	return b, err
}

func (a agent) ImportPKI(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	var cas []agentapi.Certificate
	if err := json.Unmarshal(b.CAs, &cas); err != nil {
		return agentapi.PKI{}, err
	}
	a.act(func() { a.install(b, cas, len(b.Sealed) > 0) })
	return a.PKI(ctx)
}

func (a agent) TrustCAs(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	return a.ImportPKI(ctx, b)
}

func (a agent) IssueCertificate(ctx context.Context) (agentapi.PKI, error) {
	a.act(a.issue)
	return a.PKI(ctx)
}

func (a agent) ForgetCAs(ctx context.Context) (agentapi.PKI, error) {
	a.act(func() { a.pki.CAs = a.pki.CAs[:1] })
	return a.PKI(ctx)
}

func (agent) RequestCertificate(context.Context) (agentapi.CertificateRequest, error) {
	return agentapi.CertificateRequest{}, nil
}

func (a agent) SignCertificate(ctx context.Context, r agentapi.CertificateRequest) (agentapi.SignedCertificate, error) {
	p, _ := a.PKI(ctx) // it never fails
	signed, err := json.Marshal(agentapi.Certificate{Issuer: p.CAs[0].Fingerprint, NotAfter: expiry, Hosts: r.Hosts, ClientNode: true})
	return agentapi.SignedCertificate{Certificate: signed}, err
}

func (a agent) InstallCertificate(ctx context.Context, c agentapi.SignedCertificate) (agentapi.PKI, error) {
	var signed agentapi.Certificate
	if err := json.Unmarshal(c.Certificate, &signed); err != nil {
		return agentapi.PKI{}, err
	}
	a.act(func() {
		a.pki.Certificate = &signed
		a.pki.Rotation = c.Rotation
	})
	return a.PKI(ctx)
}
