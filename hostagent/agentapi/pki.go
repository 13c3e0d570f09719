// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"context"
	"net/http"
	"time"
)

// PKI is the state of a node's certificates. It contains no secrets.
type PKI struct {
	Cluster Cluster `json:"cluster"` // empty if the node has no certificates
	Node    string  `json:"node"`
	// Recipient is the node's age public key. Only this node can decrypt what is sealed to it.
	Recipient string `json:"recipient"`
	// CAs lists the trusted CAs, newest first. There are two during a CA rotation.
	CAs []Certificate `json:"cas"`
	// CAKey indicates that the node has the key of the newest CA, and can sign.
	CAKey bool `json:"ca_key"`
	// Exposed means that this client node once had the key of one of CAs, which should therefore be rotated.
	Exposed bool `json:"exposed,omitempty"`
	// External means that the certificates come from an external CA, and that the node issues none.
	External bool `json:"external,omitempty"`
	// SupportsRoles is always true. Only the provider of 0.6.0 reads it.
	SupportsRoles bool `json:"supports_roles,omitempty"`
	// CACopy is the state of the CA's copies on the node's data disks. It is empty if the node keeps no copies.
	CACopy CACopy `json:"ca_copy,omitempty"`
	// CARotation is the rotation value that the newest CA was created with.
	CARotation string `json:"ca_rotation,omitempty"`
	// Certificate is the node's certificate, or nil if it has not been issued. Rotation is the rotation value that it
	// was issued with.
	Certificate *Certificate `json:"certificate,omitempty"`
	Rotation    string       `json:"rotation,omitempty"`
	// Behind describes which of these certificates the running engine does not use yet. Callers must not rely on them
	// until it is empty. It is always empty in a Status, which does not probe the engine.
	Behind string `json:"behind,omitempty"`
}

// CACopy is the state of the copies of the CA on a node's data disks.
type CACopy string

// States of the copies.
const (
	CACopyUnread  CACopy = "unread"  // the agent has not read the disks yet, so they may hold a CA
	CACopyMissing CACopy = "missing" // a data disk has no copy, or an outdated one
	CACopyCurrent CACopy = "current" // every data disk has the node's CAs and the newest CA's key
)

// Certificate describes an X.509 certificate.
type Certificate struct {
	// Fingerprint is SHA-256 of the whole certificate, in hexadecimal digits.
	Fingerprint string `json:"fingerprint"`
	// Issuer is the fingerprint of the signing CA, or the certificate's own if it is self-signed. It is empty if the
	// node does not trust the issuer.
	Issuer    string    `json:"issuer"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	Hosts     []string  `json:"hosts,omitempty"`
	// ClientNode means that the certificate does not allow its node to be a server.
	ClientNode bool `json:"client_node,omitempty"`
}

// NewCA is the body of POST /v1/pki/ca. A node without a CA creates the cluster's first CA. A node whose newest CA has
// a different Rotation creates the next CA and then trusts both; existing certificates remain until they are reissued.
// If Rotation is unchanged, nothing happens. A node that has a CA but not its key rejects the request.
type NewCA struct {
	Cluster  Cluster `json:"cluster"`
	Node     string  `json:"node"`
	Rotation string  `json:"rotation"`
}

// PKIBundle contains what another node needs to sign certificates. Only the recipients can decrypt its secrets.
type PKIBundle struct {
	Cluster  Cluster `json:"cluster"`
	Node     string  `json:"node,omitempty"` // the receiving node; set by the caller
	Rotation string  `json:"rotation,omitempty"`
	CAs      []byte  `json:"cas"` // PEM, the newest first
	// Sealed holds secrets by name, each encrypted to the recipients with age. "ca_key" is the key of the newest CA.
	// The map leaves space for other secrets, such as a gossip key.
	Sealed map[string][]byte `json:"sealed"`
}

// SealedCAKey is the name of the newest CA's key in PKIBundle.Sealed.
const SealedCAKey = "ca_key"

// Recipients is the body of POST /v1/pki/export.
type Recipients struct {
	Recipients []string `json:"recipients"`
}

// ClientSigner is a Backend that issues the certificates of API clients.
type ClientSigner interface {
	SignClientCertificate(ctx context.Context, r ClientCertificateRequest) (ClientCertificate, error)
}

// ClientCertificateRequest is the body of POST /v1/pki/client.
type ClientCertificateRequest struct {
	Request string `json:"request"` // PKCS #10, PEM; only its public key is used
	Name    string `json:"name"`
	TTL     string `json:"ttl"` // a Go duration; the certificate expires with the CA at the latest
}

// ClientCertificate is the response to a ClientCertificateRequest.
type ClientCertificate struct {
	Certificate string `json:"certificate"` // PEM
}

// SignClientCertificate makes a server issue an API client's certificate with the newest CA.
func (c *Client) SignClientCertificate(ctx context.Context, r ClientCertificateRequest) (ClientCertificate, error) {
	return call[ClientCertificate](ctx, c, http.MethodPost, "/v1/pki/client", r)
}
