// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/certs"
)

var (
	_ agentapi.Signer         = (*Agent)(nil)
	_ agentapi.ServerExporter = (*Agent)(nil)
	_ agentapi.ClientSigner   = (*Agent)(nil)
)

// certsHost returns the parts of the agent that package certs uses.
func (a *Agent) certsHost() certs.Host {
	return certs.Host{
		Spec:        a.currentSpec,
		TakeTurn:    a.takeTurn,
		Converge:    func() { a.converge(false) },
		HasProblems: func() bool { return len(a.problemsNow()) > 0 },
		EngineFiles: a.place,
		Running:     a.running,
		Hangup:      func() error { return a.sup.Hangup() }, // a.sup is set later
		StoreUnmounted: func(spec *agentapi.Spec) bool {
			store, _ := a.unmounted(spec)
			return store
		},
		Disks: &a.disks,
	}
}

// PKI implements agentapi.Backend.
func (a *Agent) PKI(ctx context.Context) (agentapi.PKI, error) {
	return a.certs.PKI(ctx)
}

// MakeCA implements agentapi.Backend.
func (a *Agent) MakeCA(ctx context.Context, ca agentapi.NewCA) (agentapi.PKI, error) {
	return a.certs.MakeCA(ctx, ca)
}

// ExportPKI implements agentapi.Backend.
func (a *Agent) ExportPKI(_ context.Context, to []string) (agentapi.PKIBundle, error) {
	return a.certs.ExportPKIToServer("", to)
}

// ExportPKIToServer implements agentapi.ServerExporter.
func (a *Agent) ExportPKIToServer(_ context.Context, server string, to []string) (agentapi.PKIBundle, error) {
	return a.certs.ExportPKIToServer(server, to)
}

// ImportPKI implements agentapi.Backend.
func (a *Agent) ImportPKI(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	return a.certs.ImportPKI(ctx, b)
}

// IssueCertificate implements agentapi.Backend.
func (a *Agent) IssueCertificate(ctx context.Context) (agentapi.PKI, error) {
	return a.certs.IssueCertificate(ctx)
}

// ForgetCAs implements agentapi.Backend.
func (a *Agent) ForgetCAs(ctx context.Context) (agentapi.PKI, error) {
	return a.certs.ForgetCAs(ctx)
}

// CAs implements agentapi.Signer.
func (a *Agent) CAs(context.Context) (agentapi.PKIBundle, error) {
	return a.certs.CAs()
}

// TrustCAs implements agentapi.Signer.
func (a *Agent) TrustCAs(ctx context.Context, b agentapi.PKIBundle) (agentapi.PKI, error) {
	return a.certs.TrustCAs(ctx, b)
}

// RequestCertificate implements agentapi.Signer.
func (a *Agent) RequestCertificate(context.Context) (agentapi.CertificateRequest, error) {
	return a.certs.RequestCertificate()
}

// SignCertificate implements agentapi.Signer.
func (a *Agent) SignCertificate(_ context.Context, r agentapi.CertificateRequest) (agentapi.SignedCertificate, error) {
	return a.certs.SignCertificate(r)
}

// InstallCertificate implements agentapi.Signer.
func (a *Agent) InstallCertificate(ctx context.Context, c agentapi.SignedCertificate) (agentapi.PKI, error) {
	return a.certs.InstallCertificate(ctx, c)
}

// SignClientCertificate implements agentapi.ClientSigner.
func (a *Agent) SignClientCertificate(_ context.Context, r agentapi.ClientCertificateRequest) (agentapi.ClientCertificate, error) {
	return a.certs.SignClientCertificate(r)
}

// SetExternalCertificates implements agentapi.ExternalCA.
func (a *Agent) SetExternalCertificates(ctx context.Context, e agentapi.ExternalCertificates) (agentapi.ExternalResult, error) {
	return a.certs.SetExternalCertificates(ctx, e)
}
