// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"net/http"
	"net/url"
	"uuid"
)

// Headers between a relay and a server. Applications cannot send them: the relay removes
// every request header that begins with Holdfast-.
const (
	// retryHeader marks a write of which an earlier attempt may have been applied.
	retryHeader = "Holdfast-Retry"
	// secretHeader is the secret for a token that the request creates. It cannot be derived from the write's number, which is in the log.
	secretHeader = "Holdfast-Secret"
	// resultHeader marks a response that holds for all attempts of a write.
	resultHeader = "Holdfast-Result"
	// callerHeader has the address and the certificate's name of the application that sent a request, as a URL query.
	callerHeader = "Holdfast-Caller"
	// denyHeader marks a request that only a server with the default policy "deny" may serve.
	denyHeader = "Holdfast-Require-Deny"
	// suspectedHeader marks the response of a server that is catching up, and has evidence that ACLs are enabled.
	suspectedHeader = "Holdfast-Acls-Suspected"
	// paddingHeader makes a request and its response large.
	paddingHeader = "Holdfast-Padding"
	// notReadyHeader is api.NotReadyHeader: the attempt had no effect.
	notReadyHeader = "Holdfast-Not-Ready"
	// setupHeader is api.SetupHeader: no server accepts clients yet, so a retry is futile.
	setupHeader = "Holdfast-Setup-Pending"
	// migrationHeader is migrateproto.Header: every server would refuse the request.
	migrationHeader = "Holdfast-Migration-Pending"
)

// Errors that servers report with status 500, and that only their text identifies.
const (
	textNoLeader = "No cluster leader"
	textUnknown  = "the outcome of the write is unknown"
	textStopping = "the node is stopping"
)

type withKey struct{}

// With adds a header whose name begins with Holdfast- to the requests of a context.
func With(ctx context.Context, header, value string) context.Context {
	return context.WithValue(ctx, withKey{}, [2]string{header, value})
}

// WithDenyRequired returns a context whose requests a server refuses unless it denies by default.
func WithDenyRequired(ctx context.Context) context.Context { return With(ctx, denyHeader, "1") }

// DenyRequired reports whether an accepted request was sent with WithDenyRequired.
func DenyRequired(ctx context.Context) bool { return acceptedOf(ctx).request.Get(denyHeader) != "" }

// SetACLsSuspected tells the client node that has sent a request not to assume that ACLs are disabled.
func SetACLsSuspected(ctx context.Context) {
	if response := acceptedOf(ctx).response; response != nil {
		response.Set(suspectedHeader, "1")
	}
}

// TakeACLsSuspected reports whether a response has the mark of SetACLsSuspected, and removes it.
func TakeACLsSuspected(h http.Header) bool {
	_, marked := h[suspectedHeader]
	delete(h, suspectedHeader)
	return marked
}

type (
	acceptedKey struct{}
	accepted    struct {
		request, response http.Header
		caller            Caller
		forApplication    bool
	}
)

// Accept prepares a request from an authenticated client node for CallerOf, Retried, Secret and SetFinal. It echoes the
// padding header in the response.
func Accept(w http.ResponseWriter, r *http.Request) *http.Request {
	if padding, ok := r.Header[paddingHeader]; ok {
		w.Header()[paddingHeader] = padding
	}
	fields, _ := url.ParseQuery(r.Header.Get(callerHeader)) // an invalid field is absent
	return r.WithContext(context.WithValue(r.Context(), acceptedKey{}, accepted{
		request: r.Header, response: w.Header(),
		caller: Caller{fields.Get("address"), fields.Get("certificate")}, forApplication: fields.Has("address"),
	}))
}

func acceptedOf(ctx context.Context) accepted {
	a, _ := ctx.Value(acceptedKey{}).(accepted)
	return a
}

// A Caller is the sender of a request.
type Caller struct {
	Address     string
	Certificate string // the common name, or empty
}

// PeerOf returns the other end of a request's connection.
func PeerOf(r *http.Request) Caller {
	c := Caller{Address: r.RemoteAddr}
	if r.TLS != nil && len(r.TLS.VerifiedChains) > 0 {
		c.Certificate = r.TLS.VerifiedChains[0][0].Subject.CommonName
	}
	return c
}

func (c Caller) encode() string {
	return "address=" + url.QueryEscape(c.Address) + "&certificate=" + url.QueryEscape(c.Certificate)
}

// CallerOf returns the application for which a client node relays a request, as that node reports it.
func CallerOf(ctx context.Context) (c Caller, ok bool) {
	a := acceptedOf(ctx)
	return a.caller, a.forApplication
}

// Retried reports whether an earlier attempt of the request may have been applied.
func Retried(ctx context.Context) bool { return acceptedOf(ctx).request.Get(retryHeader) != "" }

// Secret returns a random secret, which is the same for all attempts of a forwarded request.
func Secret(ctx context.Context) string {
	if id, err := uuid.Parse(acceptedOf(ctx).request.Get(secretHeader)); err == nil {
		return id.String()
	}
	return uuid.NewV4().String()
}

// SetFinal records whether the response holds for the earlier attempts too, as a result from the log does. Call it from the handler's
// goroutine, before the response is written.
func SetFinal(ctx context.Context, final bool) {
	switch {
	case !Retried(ctx):
	case final:
		acceptedOf(ctx).response.Set(resultHeader, "final")
	default:
		acceptedOf(ctx).response.Del(resultHeader)
	}
}
