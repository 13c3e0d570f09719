// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

var (
	_ agentapi.Signer         = (*Agent)(nil)
	_ agentapi.ServerExporter = (*Agent)(nil)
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

// CAs implements agentapi.Signer.
func (a *Agent) CAs(context.Context) (agentapi.PKIBundle, error) {
	held, err := a.keyring.Held(time.Now())
	if err == nil && len(held.CAs) == 0 {
		err = pki.ErrNoCA
	}
	if err != nil {
		return agentapi.PKIBundle{}, refusedPKI("the CAs cannot be read", err)
	}
	return agentapi.PKIBundle{Cluster: agentapi.Cluster{Name: held.ClusterName, ID: held.Cluster}, Rotation: held.CARotation, CAs: pki.EncodeCerts(held.CAs...)}, nil
}

// TrustCAs implements agentapi.Signer. A server refuses, because it needs the CA key.
func (a *Agent) TrustCAs(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	const what = "the CAs were not installed"
	return a.changePKI(ctx, what, func() error {
		if spec := a.currentSpec(); spec != nil && !spec.IsClient() {
			return &agentapi.Error{What: what, Why: "this node is a server, and would lose the CA key", Next: "Use POST /v1/pki/import for servers."}
		}
		o, err := a.owner(b.Cluster, b.Node)
		if err != nil {
			return err
		}
		return a.keyring.Trust(o, pki.Exported{CAs: b.CAs, Rotation: b.Rotation}, time.Now())
	})
}

// RequestCertificate implements agentapi.Signer.
func (a *Agent) RequestCertificate(context.Context) (agentapi.CertificateRequest, error) {
	request, err := a.keyring.Request()
	if err != nil {
		return agentapi.CertificateRequest{}, refusedPKI("no certificate request was created", err)
	}
	return agentapi.CertificateRequest{Request: request}, nil
}

// SignCertificate implements agentapi.Signer.
func (a *Agent) SignCertificate(_ context.Context, r agentapi.CertificateRequest) (agentapi.SignedCertificate, error) {
	cert, err := a.keyring.SignRequest(r.Request, r.Node, r.Hosts, time.Now())
	if err != nil {
		return agentapi.SignedCertificate{}, refusedPKI("the request was not signed", err)
	}
	a.log.Info("signed the certificate of a client node", "node", r.Node, "hosts", r.Hosts)
	return agentapi.SignedCertificate{Certificate: cert}, nil
}

// InstallCertificate implements agentapi.Signer.
func (a *Agent) InstallCertificate(ctx context.Context, c agentapi.SignedCertificate) (agentapi.PKI, error) {
	return a.changePKI(ctx, "the certificate was not installed", func() error { return a.keyring.Install(c.Certificate, c.Rotation, time.Now()) })
}

func (a *Agent) currentSpec() *agentapi.Spec {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.spec
}

// needsSigner reports whether the node depends on a server for its certificate.
func needsSigner(spec *agentapi.Spec, held pki.Held) bool { return spec.IsClient() && !held.CAKey }

// pendingSignature returns the work on a client node's certificates that only an apply or holdfast tls rotate can do.
func (a *Agent) pendingSignature(spec *agentapi.Spec) (ops []agentapi.Operation) {
	if !spec.IsClient() || spec.TLS == nil || a.isExternal(spec) {
		return nil
	}
	held, err := a.keyring.Held(time.Now())
	if err != nil || len(held.CAs) == 0 {
		return nil // certificatesLocked reports it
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

// exposedCA advises a rotation for as long as a client node trusts a CA whose key it had.
func exposedCA(p *agentapi.PKI, since time.Time) []agentapi.Problem {
	if p == nil || !p.Exposed {
		return nil
	}
	return []agentapi.Problem{{
		What: "this client node had the CA key", Why: "the key was deleted, but a copy of it or of the node's previous certificate can still be used to act as a server",
		Next: "Change tls.ca_rotation and apply, or run `holdfast tls rotate -ca`. API clients then need new certificates.",
		At:   since, Beside: true, Kind: string(health.Certificate),
	}}
}
