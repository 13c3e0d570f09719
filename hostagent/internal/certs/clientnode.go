// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package certs

import (
	"context"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// exportRefusal returns why the CA key must not be exported to a node, or an empty string. Only the sender's own spec
// decides. A server that is being added is not in that spec yet, and a public key does not identify its node.
func exportRefusal(spec *agentapi.Spec, server string, recipients int) (why, next string) {
	switch {
	case spec == nil || len(spec.Clients) == 0:
	case spec.IsClient():
		return "this node is a client node", "Export the CA from a server."
	case server == "" || recipients > 1:
		return "the cluster has client nodes, and the request does not name one server as its only recipient",
			"Upgrade the provider or the holdfast binary that sent the request. In a manual request, add ?server=NAME."
	case slices.ContainsFunc(spec.Clients, func(c agentapi.ClientNode) bool { return c.Name == server }):
		return server + " is a client node", "Use POST /v1/pki/trust and POST /v1/pki/sign for client nodes."
	}
	return "", ""
}

// CAs serves the method of that name in agentapi.Signer.
func (m *Manager) CAs() (agentapi.PKIBundle, error) {
	held, err := m.keyring.Held(time.Now())
	if err == nil && len(held.CAs) == 0 {
		err = pki.ErrNoCA
	}
	if err != nil {
		return agentapi.PKIBundle{}, refusedPKI("the CAs cannot be read", err)
	}
	return agentapi.PKIBundle{Cluster: agentapi.Cluster{Name: held.ClusterName, ID: held.Cluster}, Rotation: held.CARotation, CAs: pki.EncodeCerts(held.CAs...)}, nil
}

// TrustCAs serves the method of that name in agentapi.Signer. A server refuses, because it needs the CA key.
func (m *Manager) TrustCAs(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	const what = "the CAs were not installed"
	return m.changePKI(ctx, what, func() error {
		if spec := m.host.Spec(); spec != nil && !spec.IsClient() {
			return &problem.Cause{What: what, Why: "this node is a server, and would lose the CA key", Next: "Use POST /v1/pki/import for servers."}
		}
		o, err := m.owner(b.Cluster, b.Node)
		if err != nil {
			return err
		}
		return m.keyring.Trust(o, pki.Exported{CAs: b.CAs, Rotation: b.Rotation}, time.Now())
	})
}

// RequestCertificate serves the method of that name in agentapi.Signer.
func (m *Manager) RequestCertificate() (agentapi.CertificateRequest, error) {
	request, err := m.keyring.Request()
	if err != nil {
		return agentapi.CertificateRequest{}, refusedPKI("no certificate request was created", err)
	}
	return agentapi.CertificateRequest{Request: request}, nil
}

// SignCertificate serves the method of that name in agentapi.Signer.
func (m *Manager) SignCertificate(r agentapi.CertificateRequest) (agentapi.SignedCertificate, error) {
	cert, err := m.keyring.SignRequest(r.Request, r.Node, r.Hosts, time.Now())
	if err != nil {
		return agentapi.SignedCertificate{}, refusedPKI("the request was not signed", err)
	}
	m.log.Info("signed the certificate of a client node", "node", r.Node, "hosts", r.Hosts)
	return agentapi.SignedCertificate{Certificate: cert}, nil
}

// InstallCertificate serves the method of that name in agentapi.Signer.
func (m *Manager) InstallCertificate(ctx context.Context, c agentapi.SignedCertificate) (agentapi.PKI, error) {
	return m.changePKI(ctx, "the certificate was not installed", func() error { return m.keyring.Install(c.Certificate, c.Rotation, time.Now()) })
}

// needsSigner reports whether the node depends on a server for its certificate.
func needsSigner(spec *agentapi.Spec, held pki.Held) bool { return spec.IsClient() && !held.CAKey }

// PendingSignature returns the work on a client node's certificates that only an apply or holdfast tls rotate can do.
func (m *Manager) PendingSignature(spec *agentapi.Spec) (ops []agentapi.Operation) {
	if !spec.IsClient() || spec.TLS == nil || m.isExternal(spec) {
		return nil
	}
	held, err := m.keyring.Held(time.Now())
	if err != nil || len(held.CAs) == 0 {
		return nil // Reconcile reports this problem
	}
	add := func(text string) {
		ops = append(ops, agentapi.Operation{Part: agentapi.PartCertificates, Field: "tls", Text: text})
	}
	switch why := due(spec, held, time.Now()); {
	case held.CAKey:
		add("delete the CA key, and have a server sign a client node certificate")
	case why != "":
		add("have a server sign a new certificate: " + why)
	case !pki.IsClientNode(held.Leaf):
		add("have a server sign a client node certificate")
	}
	return ops
}
