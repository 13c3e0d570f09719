// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package handshake counts the TLS handshakes that a node's listeners refuse, by their cause.
package handshake

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// A Listener is a port that speaks TLS.
type Listener string

// The listeners.
const (
	HTTPS      Listener = "https"
	ServerPort Listener = "server"
)

// A Cause is why a handshake has failed. The values appear in metrics.
type Cause string

// The causes.
const (
	Abandoned        Cause = ""                  // the connection ended or timed out, as that of a port check does
	Expired          Cause = "expired"           // a certificate of the caller is not valid at this time
	UnknownAuthority Cause = "unknown_authority" // no trusted CA has signed it
	BadCertificate   Cause = "bad_certificate"   // it is revoked, or has another purpose, cluster or role
	NoCertificate    Cause = "no_certificate"
	RefusedByCaller  Cause = "refused_by_caller" // usually, it does not trust this node's certificate
	NotTLS           Cause = "not_tls"
	Protocol         Cause = "protocol" // no common version or cipher suite, or an invalid message
)

// Count records the error of a handshake on conn, and returns its cause.
func Count(l Listener, conn *tls.Conn, err error) Cause {
	cause := causeOf(conn, err)
	if cause != Abandoned {
		labels := []telemetry.Label{{Name: "listener", Value: string(l)}, {Name: "cause", Value: string(cause)}}
		telemetry.Process().Counter("security.handshakes.refused", labels...).Add(1)
	}
	return cause
}

func causeOf(conn *tls.Conn, err error) Cause {
	invalid, isInvalid := errors.AsType[x509.CertificateInvalidError](err)
	op, isOp := errors.AsType[*net.OpError](err)
	switch {
	case isInvalid && invalid.Reason == x509.Expired:
		return Expired
	case is[x509.UnknownAuthorityError](err):
		return UnknownAuthority
	case is[*tls.CertificateVerificationError](err):
		return BadCertificate
	case is[tls.RecordHeaderError](err):
		return NotTLS
	case isOp && op.Op == "remote error":
		return RefusedByCaller
	case isOp && op.Op == "local error":
		return Protocol
	case is[net.Error](err), errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, context.Canceled):
		return Abandoned
	case strings.Contains(err.Error(), "didn't provide a certificate"): // package tls has no type for it
		return NoCertificate
	case len(conn.ConnectionState().PeerCertificates) > 0:
		return BadCertificate
	}
	return Protocol
}

func is[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}
