// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
)

// Signer is a Backend that gives client nodes certificates without giving them the CA key. Client implements it too, and
// documents the methods.
type Signer interface {
	CAs(ctx context.Context) (PKIBundle, error)
	TrustCAs(ctx context.Context, b PKIBundle) (PKI, error)
	RequestCertificate(ctx context.Context) (CertificateRequest, error)
	SignCertificate(ctx context.Context, r CertificateRequest) (SignedCertificate, error)
	InstallCertificate(ctx context.Context, c SignedCertificate) (PKI, error)
}

// ServerExporter is a Backend that checks the role of the node for which it exports the CA key.
type ServerExporter interface {
	ExportPKIToServer(ctx context.Context, server string, recipients []string) (PKIBundle, error)
}

// ExternalCA is a Backend that accepts certificates of an external CA.
type ExternalCA interface {
	SetExternalCertificates(ctx context.Context, e ExternalCertificates) (ExternalResult, error)
}

// CertificateRequest asks a server to sign a client node's key. The caller sets Node and Hosts from the cluster's
// configuration, never from what the client node reports.
type CertificateRequest struct {
	Request []byte   `json:"request"` // PKCS #10, DER
	Node    string   `json:"node,omitempty"`
	Hosts   []string `json:"hosts,omitempty"`
}

// SignedCertificate is the response to a CertificateRequest. The caller sets Rotation to that of the node's spec.
type SignedCertificate struct {
	Certificate []byte `json:"certificate"` // DER
	Rotation    string `json:"rotation,omitempty"`
}

// KeyPair is a node's certificate, followed by its intermediates, and its private key. Both are PEM.
type KeyPair struct {
	Certificate string `json:"certificate" tfsdk:"certificate"`
	PrivateKey  string `json:"private_key" tfsdk:"private_key"`
}

// String implements fmt.Stringer without revealing the key.
func (KeyPair) String() string { return "(key pair)" }

// GoString implements fmt.GoStringer without revealing the key.
func (KeyPair) GoString() string { return "agentapi.KeyPair{…}" }

// ExternalStage is how much of ExternalCertificates a node applies. Every stage validates all of it.
type ExternalStage string

// The stages, in the order that replaces a CA without downtime.
const (
	ExternalCheck    ExternalStage = "check"    // nothing
	ExternalTrust    ExternalStage = "trust"    // the CAs, in addition to the current ones
	ExternalUse      ExternalStage = "use"      // also the key pair
	ExternalComplete ExternalStage = "complete" // everything: other CAs are no longer trusted
)

// ExternalCertificates is the body of POST /v1/pki/external.
type ExternalCertificates struct {
	Stage   ExternalStage `json:"stage"`
	Cluster Cluster       `json:"cluster"`
	Node    string        `json:"node"`
	// ClientNode, Datacenter and Domain select the DNS name that the certificate must have.
	ClientNode bool    `json:"client_node,omitempty"`
	Datacenter string  `json:"datacenter,omitempty"`
	Domain     string  `json:"domain,omitempty"`
	CAs        string  `json:"cas"` // PEM
	KeyPair    KeyPair `json:"key_pair"`
}

// ExternalResult is the response to ExternalCertificates.
type ExternalResult struct {
	// OtherCAs means that the node has a certificate, and does not trust exactly the given CAs.
	OtherCAs bool `json:"other_cas"`
}

// CertificateHosts returns the sorted names and addresses that a node's certificate is issued for, except for the name
// that other nodes dial it by.
func (t *TLS) CertificateHosts(node, address string) []string {
	hosts := append([]string{node, address, "127.0.0.1", "::1", "localhost"}, t.Hosts...)
	for i, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			hosts[i] = ip.String() // as in a parsed certificate
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// CAs returns the CAs that the node trusts, without a key.
func (c *Client) CAs(ctx context.Context) (PKIBundle, error) {
	return call[PKIBundle](ctx, c, http.MethodGet, "/v1/pki/cas", nil)
}

// ExportPKIToServer is ExportPKI for the named server. The agent refuses if its spec lists that node as a client node.
func (c *Client) ExportPKIToServer(ctx context.Context, server string, recipients []string) (PKIBundle, error) {
	return call[PKIBundle](ctx, c, http.MethodPost, "/v1/pki/export?server="+url.QueryEscape(server), Recipients{recipients})
}

// TrustCAs adds CAs to those of a client node, and deletes the CA key there.
func (c *Client) TrustCAs(ctx context.Context, b PKIBundle) (PKI, error) {
	return call[PKI](ctx, c, http.MethodPost, "/v1/pki/trust", b)
}

// RequestCertificate makes a client node generate its next key, and returns a request for it.
func (c *Client) RequestCertificate(ctx context.Context) (CertificateRequest, error) {
	return call[CertificateRequest](ctx, c, http.MethodPost, "/v1/pki/request", nil)
}

// SignCertificate makes a server issue a client node's certificate with the newest CA.
func (c *Client) SignCertificate(ctx context.Context, r CertificateRequest) (SignedCertificate, error) {
	return call[SignedCertificate](ctx, c, http.MethodPost, "/v1/pki/sign", r)
}

// InstallCertificate gives a client node the certificate for its last request.
func (c *Client) InstallCertificate(ctx context.Context, s SignedCertificate) (PKI, error) {
	return call[PKI](ctx, c, http.MethodPost, "/v1/pki/install", s)
}

// SetExternalCertificates gives a node certificates of an external CA. Its engine reloads them.
func (c *Client) SetExternalCertificates(ctx context.Context, e ExternalCertificates) (ExternalResult, error) {
	return call[ExternalResult](ctx, c, http.MethodPost, "/v1/pki/external", e)
}

// handleSigner serves Signer and ExternalCA, if b implements them.
func handleSigner(mux *http.ServeMux, b Backend) {
	if e, ok := b.(ExternalCA); ok {
		mux.HandleFunc("POST /v1/pki/external", with(e.SetExternalCertificates))
	}
	s, ok := b.(Signer)
	if !ok {
		return
	}
	mux.HandleFunc("GET /v1/pki/cas", func(w http.ResponseWriter, r *http.Request) {
		cas, err := s.CAs(r.Context())
		answer(w, cas, err)
	})
	mux.HandleFunc("POST /v1/pki/request", func(w http.ResponseWriter, r *http.Request) {
		request, err := s.RequestCertificate(r.Context())
		answer(w, request, err)
	})
	mux.HandleFunc("POST /v1/pki/trust", with(s.TrustCAs))
	mux.HandleFunc("POST /v1/pki/sign", with(s.SignCertificate))
	mux.HandleFunc("POST /v1/pki/install", with(s.InstallCertificate))
}
