// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package explainhttp

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
)

// subrequests passes reads to the node's own router as if the sender of r had made them. They are authorized, relayed and
// forwarded to other datacenters like any other, so they return nothing that the sender could not read itself.
type subrequests struct {
	router http.Handler
	w      http.ResponseWriter // is charged for the responses
	r      *http.Request
}

var errIncomplete = fmt.Errorf("%w: no server sent a complete response in time", contract.ErrNoLeader)

// RoundTrip implements http.RoundTripper.
func (s subrequests) RoundTrip(req *http.Request) (_ *http.Response, err error) {
	r := req.Clone(req.Context())
	r.URL.Scheme, r.URL.Host = "", ""
	r.Host, r.RemoteAddr, r.TLS = s.r.Host, s.r.RemoteAddr, s.r.TLS
	if secret := request.SecretOf(s.r); secret != "" {
		r.Header.Set("X-Consul-Token", secret)
	}
	defer func() { // a relay aborts a response that breaks off
		if v := recover(); v == http.ErrAbortHandler { //nolint:errorlint // panic value, compared as net/http does
			err = errIncomplete
		} else if v != nil {
			panic(v)
		}
	}()
	w := &recorder{header: http.Header{}, charged: s.w}
	s.router.ServeHTTP(w, r)
	switch {
	case w.err != nil:
		return nil, w.err
	case r.Context().Err() != nil:
		return nil, errIncomplete
	}
	return &http.Response{StatusCode: cmp.Or(w.status, http.StatusOK), Header: w.header, Body: io.NopCloser(&w.body)}, nil
}

// copies is how often a response is in memory: as it is written, as it is read, and decoded.
const copies = 4

// A recorder is the http.ResponseWriter of a subrequest.
type recorder struct {
	header  http.Header
	status  int
	body    bytes.Buffer
	charged http.ResponseWriter
	err     error // the refusal of memory
}

// Header implements http.ResponseWriter.
func (w *recorder) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter.
func (w *recorder) WriteHeader(status int) { w.status = cmp.Or(w.status, status) }

// Write implements http.ResponseWriter.
func (w *recorder) Write(p []byte) (int, error) {
	if w.err == nil {
		w.err = admission.Hold(w.charged, copies*len(p))
	}
	if w.err != nil {
		return 0, w.err
	}
	return w.body.Write(p)
}

// Flush implements http.Flusher.
func (*recorder) Flush() {}
