// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package apiclient

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	tokenSources = "api.token in the provider block, HOLDFAST_HTTP_TOKEN or HOLDFAST_HTTP_TOKEN_FILE"
	tokenRefused = "The cluster refused Terraform's token"

	caRemedy = "Set api.ca_certificate in the provider block to the content of the cluster's current ca_certificate, or HOLDFAST_CACERT to a file with it."

	certificateRemedy = "Issue a certificate with the cluster's current CA, for example with holdfast_client_certificate. Set api.client_certificate and " +
		"api.client_key in the provider block, or HOLDFAST_CLIENT_CERT and HOLDFAST_CLIENT_KEY."
)

func refusal(what, why, next string, cause error) error {
	return &problem.Error{What: what, Why: why, Next: next, Err: errors.Join(ErrCredentials, cause)}
}

// Explain adds cause, remedy and ErrCredentials to an error of a Client if it is about credentials. It returns other
// errors unchanged.
func (c Config) Explain(err error) error {
	if err == nil || errors.Is(err, ErrCredentials) {
		return err
	}
	explained := func(what, why, next string) error { return refusal(what, why+": "+err.Error(), next, err) }
	_, wrongName := errors.AsType[x509.HostnameError](err)
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case errors.Is(err, api.ErrUnknownToken):
		return explained(tokenRefused, "the token has expired, was deleted, or belongs to another cluster", "Set "+tokenSources+" to a valid token.")
	case errors.Is(err, api.ErrTokenRequired):
		return explained("The cluster requires a token", "no token was sent", "Set "+tokenSources+".")
	case errors.Is(err, api.ErrPermissionDenied):
		return explained(tokenRefused, "the token lacks a permission", "Add the permission to one of the token's policies, or set "+tokenSources+" to a token that has it.")
	case wrongName:
		return explained("The server's certificate is for another name", "the endpoint's host is not in it",
			"Add the host to tls.hosts of the cluster, or set api.tls_server_name to a name in the certificate.")
	case untrusted:
		return explained("The server's certificate is not trusted", "it cannot be verified with the configured CA, which may be another cluster's or may have been rotated", caRemedy)
	case notTLS, errors.Is(err, http.ErrSchemeMismatch):
		return explained("The endpoint does not use TLS", "an https:// endpoint has a port of another protocol", "Use the cluster's HTTPS port, 8501 by default.")
	case errors.Is(err, api.ErrNotReached) && contains(err, isAlert):
		why, _ := c.certificateFault()
		return explained("The cluster refused the client certificate", why, certificateRemedy)
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE): // the reset can overtake the alert
		if why, faulty := c.certificateFault(); faulty {
			return explained("The cluster refused the client certificate", why, certificateRemedy)
		}
	}
	return err
}

// certificateFault returns why a server would refuse the client certificate. faulty is false if that is only a guess.
func (c Config) certificateFault() (why string, faulty bool) {
	cfg, err := c.tls()
	if err != nil || len(cfg.Certificates) == 0 {
		return "none is configured", false
	}
	pair := cfg.Certificates[0]
	options := x509.VerifyOptions{Roots: cfg.RootCAs, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, der := range pair.Certificate[1:] {
		if intermediate, err := x509.ParseCertificate(der); err == nil {
			options.Intermediates.AddCert(intermediate)
		}
	}
	if leaf, err := x509.ParseCertificate(pair.Certificate[0]); err == nil {
		if _, err := leaf.Verify(options); err != nil {
			return fmt.Sprintf("the certificate of %q, issued by %q, is not valid for the cluster's CA (%v)", leaf.Subject.CommonName, leaf.Issuer.CommonName, err), true
		}
	}
	return "the server does not trust its issuer, or their clocks differ", false
}

// isAlert reports whether err is a TLS alert from the other end.
func isAlert(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "remote error"
}

// contains reports whether any error in err's tree matches. errors.As is not enough, because it finds only the error of the
// first endpoint.
func contains(err error, match func(error) bool) bool {
	if many, ok := err.(interface{ Unwrap() []error }); ok { //nolint:errorlint // it walks the tree
		return slices.ContainsFunc(many.Unwrap(), func(err error) bool { return contains(err, match) })
	}
	return err != nil && (match(err) || contains(errors.Unwrap(err), match))
}
