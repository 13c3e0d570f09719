// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blocking

import (
	"hash/maphash"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
)

// Relay passes a request to a server, and remembers the response unless the server has compressed it. A client node relays the
// first read of a watcher, but serves the next from a view.
func (rd *Reader) Relay(w http.ResponseWriter, r *http.Request, p *request.Params, relay http.Handler) {
	o := &observer{ResponseWriter: w}
	relay.ServeHTTP(o, r)
	if o.hash == nil || r.Context().Err() != nil {
		return
	}
	x := watch{ResponseWriter: w, request: r, answers: &rd.answers}
	x.begin(p, nil)
	x.Withholds(o.hash.Sum64()) // without a query, it only records the response
}

// An observer computes the digest of a response while it is sent.
type observer struct {
	http.ResponseWriter
	hash *maphash.Hash // nil unless the response can be compared
}

// WriteHeader implements http.ResponseWriter.
func (o *observer) WriteHeader(status int) {
	if (status == http.StatusOK || status == http.StatusNotFound) && o.Header().Get("Content-Encoding") == "" {
		o.hash = memo.NewHash()
	}
	o.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (o *observer) Write(b []byte) (int, error) {
	if o.hash != nil {
		_, _ = o.hash.Write(b) // a hash does not fail
	}
	return o.ResponseWriter.Write(b)
}

// Unwrap is for http.ResponseController and package admission.
func (o *observer) Unwrap() http.ResponseWriter { return o.ResponseWriter }
